"""The fictional company in the demo: its departments, its teams with their limits, and their workloads.

The Meters and the departments' quotas are in catalog.yaml. The workloads stay within the limits and budgets
on any date, unless a comment says otherwise.
"""

from typing import Final, NamedTuple

T4: Final = "Tesla-T4"


class Department(NamedTuple):
    """A department, whose quota the user `admin` divides among its teams.

    The teams' quotas are stored in `namespace`.
    """

    namespace: str
    admin: str
    cost_center: str


class Team(NamedTuple):
    """A team, with its limits and its monthly budget in euros. A team without a CPU limit has no quota.

    The memory limit is 4Gi per CPU. Unless `namespaces` is given, the team has one namespace with the team's
    name.
    """

    name: str
    department: str
    cpus: int = 0
    gpus: int = 0
    budget: int = 0
    namespaces: tuple[str, ...] = ()


class Workload(NamedTuple):
    """A set of identical pods that were created `age` days ago.

    `days` is how long they ran, or 0 if they are still running. Each pod has 4Gi of memory per CPU.
    `replicas` is the number of running or finished pods. `pending` is the number of additional pods, which
    have spent the last hour waiting for a node.
    """

    namespace: str
    name: str
    owner: str
    replicas: int
    cpus: int
    age: float
    days: float = 0
    gpus: int = 0
    gpu_type: str = "NVIDIA-A100"
    pending: int = 0


class Database(NamedTuple):
    """A PostgreSQL cluster that was created `age` days ago. `gibibytes` is the storage of one instance."""

    namespace: str
    name: str
    instances: int
    gibibytes: int
    age: float


HUB: Final = "production"
MEMBER: Final = "lab"
MEMBER_NAMESPACES: Final = frozenset({"climate", "genomics", "chemistry"})
"""The company's two clusters, and the namespaces that run in the second one."""

ALLOCATABLE: Final = {
    HUB: {"nvidia.com/gpu": "176", "cpu": "2048", "memory": "10Ti"},
    MEMBER: {"nvidia.com/gpu": "80", "cpu": "768", "memory": "4Ti"},
}
"""The resources that the nodes of each cluster offer."""

ADMINISTRATOR: Final = "fatima"
"""The user who creates the Meters and the departments' quotas. These quotas are in the `finance` namespace."""

DEPARTMENTS: Final = {
    "research": Department("research", "rahul", "cc-100"),
    "engineering": Department("platform", "petra", "cc-200"),
    "sales": Department("sales", "sofia", "cc-300"),
    "data": Department("data", "dana", "cc-400"),
}

TEAMS: Final = (
    Team("vision", "research", 240, 40, 110_000, ("vision-training", "vision-notebooks")),
    # The story gives this team a budget that runs out before the month does.
    Team("language", "research", 280, 32, 0, ("language-training", "language-serving")),
    Team("speech", "research", 80, 6, 14_000),
    Team("students", "research", 16, 4, 0, ("summer-school",)),
    Team("multimodal", "research", 200, 40, 72_000),
    Team("robotics", "research", 160, 32, 50_000),
    Team("climate", "research", 200, 24, 52_000),
    Team("genomics", "research", 160, 16, 40_000),
    Team("chemistry", "research", 80, 12, 25_000),
    Team("safety", "research", 64, 12, 24_000),
    Team("recommendations", "data", 120, 8, 36_000),
    Team("ads", "data", 96, 12, 25_000),
    Team("forecasting", "data", 64, 8, 13_000),
    Team("fraud", "data", 32, 4, 2_000),
    Team("labeling", "data", 16, 4, 1_500),
    Team("pipelines", "data", 200, 0, 8_000),
    Team("warehouse", "data", 160, 0, 7_000),
    Team("shop", "engineering", 64, 0, 2_500, ("shop-prod", "shop-ci")),
    Team("search", "engineering", 128, 0, 6_000),
    Team("payments", "engineering", 64, 0, 2_500),
    Team("media", "engineering", 64, 6, 4_000),
    Team("maps", "engineering", 80, 0, 3_500),
    Team("logistics", "engineering", 48, 0, 2_000),
    Team("observability", "engineering", 96, 0, 4_000),
    Team("identity", "engineering", 16, 0, 800),
    Team("mobile", "engineering", 24, 0, 1_000),
    Team("notifications", "engineering", 12, 0, 500),
    # No quota selects these teams, but they are on the bill like any other.
    Team("analytics", "sales"),
    Team("marketing", "sales"),
    Team("support", "sales"),
)

SPECIAL_TERMS: Final[dict[str, dict[str, object]]] = {
    "students": {"budget": {"metrics": {"cost": "1200"}, "period": "Once"}},
    "recommendations": {"action": "Warn"},
}
"""Additional spec fields for some teams' quotas."""

SPECIAL_LIMITS: Final = {"shop": {"postgresql.cnpg.io/instances": "8", "postgresql.cnpg.io/storage": "1Ti"}}

WORKLOADS: Final = (
    Workload("vision-training", "Job/pretrain-detector", "mei", 3, 32, 62, days=38, gpus=8),
    Workload("vision-training", "Job/pretrain-segmenter", "mei", 4, 32, 23, gpus=8),
    Workload("vision-notebooks", "StatefulSet/noor", "noor", 1, 4, 41, gpus=1, gpu_type=T4),
    Workload("vision-notebooks", "StatefulSet/gabriel", "gabriel", 1, 4, 11, gpus=1, gpu_type=T4),
    Workload("language-serving", "Deployment/assistant", "lars", 2, 16, 62, gpus=4),
    Workload("language-serving", "Deployment/embeddings", "lars", 2, 8, 47),
    Workload("language-training", "Job/finetune-7b", "chiara", 2, 32, 62, days=57, gpus=8),
    # This job needs the grant, and it's the reason why the team will overrun its budget.
    Workload("language-training", "Job/distill-70b", "chiara", 4, 48, 4.2, gpus=8),
    # This team uses all its GPUs.
    Workload("speech", "Deployment/transcribe", "omar", 2, 4, 62, gpus=1, gpu_type=T4),
    Workload("speech", "Job/finetune-accents", "yuki", 1, 16, 55, days=17, gpus=2),
    Workload("speech", "Job/finetune-dialects", "yuki", 1, 32, 26, gpus=4),
    # Someone forgot about these notebooks, so the team has overspent its budget.
    Workload("summer-school", "Deployment/notebooks", "kofi", 2, 2, 60, gpus=1, gpu_type=T4),
    Workload("multimodal", "Job/caption-video", "aiko", 2, 32, 62, days=27, gpus=8),
    Workload("multimodal", "Job/align-audio", "aiko", 3, 40, 33, gpus=8, pending=1),
    Workload("robotics", "Job/grasping-policy", "bruno", 2, 32, 48, gpus=8, pending=1),
    Workload("climate", "Job/downscaling", "hana", 1, 64, 62, gpus=8),
    Workload("climate", "Job/storm-ensemble", "ivan", 1, 64, 16, gpus=8),
    Workload("genomics", "Job/protein-folding", "amara", 3, 24, 62, gpus=4),
    Workload("chemistry", "Job/docking", "felix", 1, 48, 37, gpus=8),
    Workload("safety", "Deployment/red-team", "leila", 2, 16, 29, gpus=4),
    Workload("recommendations", "Deployment/ranker", "mateo", 2, 16, 62, gpus=4),
    # This job exceeds the team's limit for GPUs. It was admitted because the quota only warns.
    Workload("recommendations", "Job/train-two-tower", "nina", 2, 16, 1, gpus=2),
    Workload("ads", "Deployment/click-model", "oscar", 2, 24, 62, gpus=4),
    Workload("forecasting", "Job/demand-model", "paula", 1, 32, 44, gpus=4),
    Workload("fraud", "Deployment/scoring", "karin", 2, 8, 62, gpus=1, gpu_type=T4),
    Workload("labeling", "Deployment/prelabel", "quinn", 1, 8, 20, gpus=2, gpu_type=T4),
    Workload("pipelines", "StatefulSet/kafka", "ravi", 3, 16, 62),
    Workload("warehouse", "StatefulSet/trino", "selin", 3, 32, 62, pending=1),
    Workload("shop-prod", "Deployment/storefront", "priya", 3, 4, 62),
    Workload("shop-prod", "Deployment/checkout", "tom", 3, 2, 24),
    Workload("shop-ci", "Deployment/runner", "elena", 1, 2, 62),
    Workload("search", "StatefulSet/index", "sam", 6, 8, 62),
    Workload("search", "Deployment/query", "ines", 2, 8, 62),
    Workload("search", "Deployment/ranking", "dmitri", 2, 8, 15),
    Workload("payments", "Deployment/gateway", "arjun", 3, 4, 62),
    Workload("payments", "StatefulSet/ledger", "jonas", 3, 8, 54),
    Workload("media", "Deployment/transcoder", "theo", 2, 16, 62, gpus=2, gpu_type=T4),
    Workload("maps", "Deployment/tiles", "uma", 2, 24, 62),
    Workload("logistics", "Deployment/routing", "viktor", 2, 12, 62),
    Workload("observability", "StatefulSet/prometheus", "wei", 2, 24, 62),
    Workload("identity", "Deployment/login", "ximena", 2, 4, 62),
    Workload("mobile", "Deployment/api", "yusuf", 2, 6, 51),
    Workload("notifications", "Deployment/sender", "zoe", 2, 2, 62),
    Workload("analytics", "Deployment/dashboards", "wanda", 2, 4, 62),
    Workload("marketing", "Deployment/campaigns", "carlos", 1, 6, 40),
    Workload("support", "Deployment/chatbot", "bea", 2, 4, 18, gpus=1, gpu_type=T4),
)

BATCH_JOBS: Final = (
    Workload("shop-ci", "CronJob/build", "elena", 1, 16, 62),
    Workload("pipelines", "CronJob/nightly-etl", "ravi", 1, 96, 62),
    Workload("genomics", "CronJob/variant-calling", "amara", 1, 64, 62, gpus=4),
    Workload("climate", "CronJob/daily-forecast", "hana", 1, 64, 62, gpus=8),
)
"""Jobs that run on working days, listed at their maximum size. They make the spending vary from day to day."""

REFUSED: Final = (
    Workload("speech", "Job/train-dialects", "yuki", 7, 16, 1, gpus=4),
    Workload("speech", "Job/train-dialects", "yuki", 4, 16, 0, gpus=4),
    Workload("vision-training", "Job/sweep-learning-rate", "mei", 3, 16, 1, gpus=8),
    Workload("summer-school", "Job/homework", "kofi", 2, 2, 1, gpus=1, gpu_type=T4),
    Workload("summer-school", "Job/homework", "kofi", 1, 2, 0, gpus=1, gpu_type=T4),
)
"""Pods that a quota refused today (`age` is 0) or yesterday. `replicas` is the number of attempts."""

DATABASES: Final = (
    Database("shop-prod", "orders", 3, 150, 62),
    Database("shop-prod", "catalog", 2, 50, 17),
    Database("shop-ci", "test-data", 1, 20, 38),
    Database("payments", "accounts", 3, 200, 62),
)
