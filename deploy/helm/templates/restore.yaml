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
{{- $spec := include "tandem.pod" $pod | fromYaml -}}
{{ toYaml $claim }}
---
apiVersion: v1
kind: Pod
metadata:
  name: {{ $.Release.Name }}-restore
  labels: {{- merge (include "tandem.selector" $pod | fromYaml) $.Values.pod.labels | toYaml | nindent 4 }}
spec:
  restartPolicy: Never
  {{- omit $spec "volumes" | toYaml | nindent 2 }}
  volumes:
    - name: data
      persistentVolumeClaim: {claimName: {{ $claim.metadata.name }}}
    {{- if $.Values.restoreFlags }}
    {{- range $spec.volumes }}
    {{- if not (has .name (list "config" "tls-node" "tls-proxy" "rights")) }}
    - {{ toJson . }}
    {{- end }}
    {{- end }}
    {{- end }}
  containers:
    - name: restore
      {{- include "tandem.image" $pod | nindent 6 }}
      {{- $key := and $.Values.restoreFlags ($.Values.archive).credentialsSecret }}
      {{- with $.Values.restoreFlags }}
      {{- $command := list "tandemctl" "restore" "--progress" "--broker" $group.name }}
      {{- if $key }}
        {{- $command = append $command "--credentials-file=/archive-key/credentials" }}
      {{- end }}
      command: {{ concat $command . (list "/data") | toJson }}
      env:
        {{- if $key }}
        - {name: SSL_CERT_FILE, value: /archive-key/ca.crt}
        {{- end }}
        {{- range $.Values.pod.env }}
        - {{ toJson . }}
        {{- end }}
      {{- else }}
      command: [tandemctl, restore, "-", /data]
      stdin: true
      stdinOnce: true
      {{- end }}
      resources: {{ get $.Values.resources $pod.program | toJson }}
      volumeMounts:
        - {name: data, mountPath: /data}
        {{- if $key }}
        - {name: archive-key, mountPath: /archive-key, readOnly: true}
        {{- end }}
        {{- range $.Values.restoreFlags | empty | ternary list $.Values.pod.volumeMounts }}
        - {{ toJson . }}
        {{- end }}
{{- end }}
