{{/* The ledger, as a group like those of tandem.groups. Its hosts are the founders, which no scaling removes. */}}
{{- define "tandem.ledger" -}}
name: ledger
set: {{ .Release.Name }}-ledger
hosts:
  {{- range until 3 }}
  - {{ $.Release.Name }}-ledger-{{ . }}.{{ include "tandem.domain" $ }}
  {{- end }}
{{- end }}

{{/*
The files of all nodes that a ledger can have, by their names. Only founders have `peers`. As the files do not depend on
the number of nodes, scaling restarts none.
*/}}
{{- define "tandem.ledgerFiles" -}}
{{- $common := dict "group" (.Values.clusterName | default .Release.Name) "listen" ":20911" "storePath" "/data"
  "shutdownTimeout" (printf "%ds" (int .Values.shutdownSeconds))
  "rights" (include "tandem.rights" (dict "root" . "program" "ledger") | fromYaml)
  "telemetry" (set (deepCopy .Values.telemetry) "debugListen" ":20913") }}
{{- if .Values.tls.nodeSecret }}
  {{- $_ := include "tandem.nodeTLS" . | fromYaml | set $common "tls" }}
{{- end }}
{{- $peers := list }}
{{- range $i, $host := (include "tandem.ledger" . | fromYaml).hosts }}
  {{- $peers = printf "n%d-%s:20911" $i $host | append $peers }}
{{- end }}
{{- $files := dict }}
{{- range until 7 }}
  {{- $own := dict "selfId" (printf "n%d" .) "peers" (lt . 3 | ternary $peers list) }}
  {{- $config := mergeOverwrite $own (deepCopy $common) (deepCopy $.Values.ledger.config) }}
  {{- $_ := toYaml $config | set $files (printf "ledger-%d" .) }}
{{- end }}
{{- toYaml $files }}
{{- end }}
