"""The demo's company: its teams with their workloads, and its customers' trial clusters. The quotas are in catalog.yaml."""

from typing import Final, NamedTuple

T4: Final = "Tesla-T4"


class Workload(NamedTuple):
    """Equal pods that started `age` days ago, and ended after `days` if that is set. Each has 4Gi of memory for each CPU."""

    namespace: str
    name: str
    owner: str
    replicas: int
    cpus: int
    age: float
    days: float = 0
    gpus: int = 0
    gpu_type: str = "NVIDIA-A100"


class Database(NamedTuple):
    """A PostgreSQL cluster that was created `age` days ago. `gibibytes` is the storage of one instance."""

    namespace: str
    name: str
    instances: int
    gibibytes: int
    age: float


class Cluster(NamedTuple):
    """A Shoot that was created `age` days ago, in the namespace of a customer."""

    namespace: str
    name: str
    owner: str
    machines: int
    age: float


HEADS: Final = {"finance": "fatima", "research": "rahul", "platform": "petra", "trials": "sofia"}
"""The user who sets the quotas of a namespace."""

TEAMS: Final = {
    "vision-training": ("research", "vision"),
    "vision-notebooks": ("research", "vision"),
    "speech": ("research", "speech"),
    "language-training": ("research", "language"),
    "language-serving": ("research", "language"),
    "summer-school": ("research", "students"),
    "shop-prod": ("engineering", "shop"),
    "shop-ci": ("engineering", "shop"),
    "search": ("engineering", "search"),
    "payments": ("engineering", "payments"),
    # No quota selects this namespace, but it is on the bill like any other.
    "analytics": ("sales", "analytics"),
}
"""The labels `department` and `team` of each metered namespace."""

COST_CENTERS: Final = {"research": "cc-100", "engineering": "cc-200", "sales": "cc-300"}
"""The label `cost-center` of each department's namespaces."""

WORKLOADS: Final = (
    Workload("vision-training", "Job/pretrain-detector", "mei", 2, 24, 62, days=38, gpus=4),
    Workload("vision-training", "Job/pretrain-segmenter", "mei", 2, 24, 19, gpus=4),
    Workload("vision-notebooks", "StatefulSet/noor", "noor", 1, 4, 41, gpus=1, gpu_type=T4),
    Workload("vision-notebooks", "StatefulSet/gabriel", "gabriel", 1, 4, 11, gpus=1, gpu_type=T4),
    # The team uses all its GPUs.
    Workload("speech", "Deployment/transcribe", "omar", 2, 4, 62, gpus=1, gpu_type=T4),
    Workload("speech", "Job/finetune-accents", "yuki", 1, 16, 55, days=17, gpus=2),
    Workload("speech", "Job/finetune-dialects", "yuki", 1, 32, 26, gpus=4),
    Workload("language-serving", "Deployment/assistant", "lars", 2, 12, 62, gpus=2),
    Workload("language-serving", "Deployment/embeddings", "lars", 4, 4, 47),
    Workload("language-training", "Job/finetune-7b", "chiara", 1, 32, 50, days=24, gpus=4),
    # It needs the grant.
    Workload("language-training", "Job/distill-70b", "chiara", 2, 24, 4.2, gpus=4),
    # Somebody forgot them, and the credit is overdrawn.
    Workload("summer-school", "Deployment/notebooks", "kofi", 2, 2, 60, gpus=1, gpu_type=T4),
    Workload("shop-prod", "Deployment/storefront", "priya", 3, 4, 62),
    Workload("shop-prod", "Deployment/checkout", "tom", 3, 2, 24),
    Workload("shop-ci", "Deployment/runner", "elena", 1, 2, 62),
    Workload("search", "StatefulSet/index", "sam", 6, 8, 62),
    Workload("search", "Deployment/query", "ines", 8, 2, 62),
    Workload("search", "Deployment/ranking", "dmitri", 4, 4, 15),
    Workload("search", "Deployment/crawler", "dmitri", 5, 1, 43),
    Workload("payments", "Deployment/gateway", "arjun", 6, 2, 62),
    Workload("payments", "Deployment/fraud-check", "karin", 3, 4, 22),
    Workload("payments", "StatefulSet/ledger", "jonas", 3, 4, 54),
    Workload("analytics", "Deployment/dashboards", "wanda", 2, 4, 62),
)

DATABASES: Final = (
    Database("shop-prod", "orders", 3, 150, 62),
    Database("shop-prod", "catalog", 2, 50, 17),
    Database("shop-ci", "test-data", 1, 20, 38),
    Database("payments", "accounts", 3, 200, 62),
)

# A trial cluster ends after 14 days. A machine costs 2.28 a day, so a credit lasts for 175 machine days.
CLUSTERS: Final = (
    # This customer has spent nine tenths of its credit. The cluster `demo` expires in five hours.
    Cluster("trial-acme", "first-try", "alice", 2, 60),
    Cluster("trial-acme", "prototype", "alice", 3, 40),
    Cluster("trial-acme", "demo", "alice", 3, 13.79),
    Cluster("trial-acme", "api", "bruno", 2, 11.6),
    Cluster("trial-acme", "web", "bruno", 2, 8.3),
    Cluster("trial-acme", "load-test", "alice", 2, 3.2),
    Cluster("trial-kestrel", "hello", "hana", 1, 36),
    Cluster("trial-kestrel", "workshop", "hana", 2, 9.5),
    Cluster("trial-kestrel", "backend", "ivan", 2, 4.1),
)
CUSTOMERS: Final = tuple(dict.fromkeys(each.namespace for each in CLUSTERS))
