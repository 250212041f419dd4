apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
data:
  start.sh: {{ .Files.Get "start.sh" | quote }}
  {{- range $name, $pool := .Values.pools }}
  {{- $defaults := dict "spec" (dict "imagePullSecrets" $.Values.imagePullSecrets "containers" (list (dict "imagePullPolicy" $.Values.imagePullPolicy))) }}
  {{- $args := list "--image" $.Values.image "--namespace" ($pool.namespace | default $.Release.Namespace) "--join" (include "volley.addresses" $) }}
  {{ $name }}.pool: |
    printf %s {{ include "volley.shellQuote" (mergeOverwrite $defaults ($pool.podTemplate | default dict) | toJson) }} >/tmp/pod.json
    volley pool create {{ $name }} kubernetes --replace --pod-template /tmp/pod.json
    {{- range concat $args ($pool.args | default list) }} {{ include "volley.shellQuote" . | replace "\n" "\n    " }}{{ end }}
  {{- end }}
---
# The coordinators fill it.
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}-join
