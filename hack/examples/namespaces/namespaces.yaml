# In a cluster, create these before the examples with Shoots. A stand-alone server needs no namespaces.
# Use `kubectl create`, because `kubectl apply` can remove the labels of a namespace that already exists.
---
apiVersion: v1
kind: Namespace
metadata:
  name: garden-trial
---
apiVersion: v1
kind: Namespace
metadata:
  name: garden-blue
---
apiVersion: v1
kind: Namespace
metadata:
  name: garden-green
---
apiVersion: v1
kind: Namespace
metadata:
  name: garden-red
---
apiVersion: v1
kind: Namespace
metadata:
  name: garden-lab
---
apiVersion: v1
kind: Namespace
metadata:
  name: garden-vision
---
apiVersion: v1
kind: Namespace
metadata:
  name: garden-web
