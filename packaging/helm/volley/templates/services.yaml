apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
spec:
  type: {{ .Values.coordinator.serviceType }}
  selector: {{ include "volley.labels" . }}
  ports: [{name: api, port: 7480}]
---
# Gives each coordinator a name in DNS.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ include "volley.labels" . }}
  ports: [{name: api, port: 7480}]
