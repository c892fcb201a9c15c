# What machines and disks cost. All prices in an installation use the same currency; these are in euros.
apiVersion: garden.sapcloud.io/v1beta1
kind: CloudProfile
metadata:
  name: lab
spec:
  aws:
    constraints:
      machineTypes:
      - {name: small, cpu: "2", memory: 8Gi, pricePerHour: "0.09"}
      - {name: gpu, cpu: "8", gpu: "1", memory: 64Gi, pricePerHour: "2.49"}
      volumeTypes:
      - {name: disk, class: standard, pricePerGiHour: "0.0001"}
