# The available machine and disk types, and how much quota each one uses.
apiVersion: garden.sapcloud.io/v1beta1
kind: CloudProfile
metadata:
  name: sky
spec:
  aws:
    constraints:
      machineTypes:
      - name: small
        cpu: "2"
        gpu: "0"
        memory: 8Gi
      - name: large
        cpu: "8"
        gpu: "0"
        memory: 32Gi
      - name: gpu
        cpu: "8"
        gpu: "1"
        memory: 64Gi
      volumeTypes:
      - name: disk
        class: standard
      - name: fast-disk
        class: premium
