{{- /* Not a part of a release: deploy/docs/guides/backup.md renders this file alone. */}}
{{- with $name := .Values.restore }}
{{- $group := dict }}
{{- range include "tandem.groups" $ | fromYamlArray }}
  {{- $group = eq .name $name | ternary . $group }}
{{- end }}
{{- if not $group }}
  {{- fail (printf "restore: %s is none of groups" $name) }}
{{- end }}
{{- $claim := include "tandem.claim" $group.volume | fromYamlArray | first }}
{{- $labels := include "tandem.selector" (dict "root" $ "component" "node" "group" $group) | fromYaml }}
{{- $_ := dict "name" (printf "data-%s-0" $group.set) "labels" $labels | set $claim "metadata" }}
{{- $pod := dict "root" $ "component" "restore" "files" dict "program" (eq $.Values.form "broker" | ternary "broker" "storage") }}
{{- $_ = set (set $pod "brokerName" $name) "claim" $claim.metadata.name -}}
{{ toYaml $claim }}
---
apiVersion: v1
kind: Pod
metadata:
  name: {{ $.Release.Name }}-restore
  labels: {{- merge (include "tandem.selector" $pod | fromYaml) $.Values.pod.labels | toYaml | nindent 4 }}
spec: {{- include "tandem.spec" (list "tandem.restoreSpec" $pod) | nindent 2 }}
{{- end }}

{{- define "tandem.restoreSpec" -}}
{{- $values := .root.Values }}
{{- $spec := include "tandem.pod" . | fromYaml -}}
restartPolicy: Never
{{ omit $spec "volumes" | toYaml }}
volumes:
  - name: data
    persistentVolumeClaim: {claimName: {{ .claim }}}
  {{- if $values.restoreFlags }}
  {{- range $spec.volumes }}
  {{- if not (has .name (list "config" "tls-node" "tls-proxy" "rights")) }}
  - {{ toJson . }}
  {{- end }}
  {{- end }}
  {{- end }}
containers:
  - name: restore
    {{- include "tandem.image" . | nindent 4 }}
    {{- $key := and $values.restoreFlags ($values.archive).credentialsSecret }}
    {{- with $values.restoreFlags }}
    {{- $command := list "tandemctl" "restore" "--progress" "--broker" $.brokerName }}
    {{- if $key }}
      {{- $command = append $command "--credentials-file=/archive-key/credentials" }}
    {{- end }}
    command: {{ concat $command . (list "/data") | toJson }}
    env:
      {{- if $key }}
      - {name: SSL_CERT_FILE, value: /archive-key/ca.crt}
      {{- end }}
      {{- range $values.pod.env }}
      - {{ toJson . }}
      {{- end }}
    {{- else }}
    command: [tandemctl, restore, "-", /data]
    stdin: true
    stdinOnce: true
    {{- end }}
    resources: {{ get $values.resources .program | toJson }}
    volumeMounts:
      - {name: data, mountPath: /data}
      {{- if $key }}
      - {name: archive-key, mountPath: /archive-key, readOnly: true}
      {{- end }}
      {{- range $values.restoreFlags | empty | ternary list $values.pod.volumeMounts }}
      - {{ toJson . }}
      {{- end }}
{{- end }}
