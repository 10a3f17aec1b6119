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
  containers:
    - name: restore
      {{- include "tandem.image" $pod | nindent 6 }}
      command: [tandemctl, restore, "-", /data]
      stdin: true
      stdinOnce: true
      resources: {{ get $.Values.resources $pod.program | toJson }}
      volumeMounts:
        - {name: data, mountPath: /data}
{{- end }}
