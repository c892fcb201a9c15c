# In a cluster, apply this before the examples with Shoots. A stand-alone server needs no namespaces.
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
