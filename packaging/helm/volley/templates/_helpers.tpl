{{- define "volley.labels" -}}
{app.kubernetes.io/name: volley, app.kubernetes.io/instance: {{ .Release.Name | quote }}, app.kubernetes.io/component: coordinator}
{{- end }}

{{- define "volley.domain" -}}
{{ .Release.Name }}-peers.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "volley.addresses" -}}
{{ range $i := until (int .Values.coordinator.replicas) }}{{ if $i }},{{ end }}{{ $.Release.Name }}-{{ $i }}.{{ include "volley.domain" $ }}:7480{{ end }}
{{- end }}

{{- define "volley.shellQuote" -}}
'{{ toString . | replace "'" "'\\''" }}'
{{- end }}
