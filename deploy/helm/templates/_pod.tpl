{{/* What all pods share. */}}

{{/* Takes the root and a component. Selectors cannot be changed, so they must not depend on the form. */}}
{{- define "tandem.selector" -}}
app.kubernetes.io/name: tandem
app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
app.kubernetes.io/component: {{ .component }}
{{- with .group }}
tandem/group: {{ .name }}
{{- end }}
{{- end }}

{{- define "tandem.labels" -}}
{{ include "tandem.selector" . }}
app.kubernetes.io/managed-by: {{ .root.Release.Service }}
{{- end }}

{{/*
Takes the root, and the files of a pod by their names. They are annotations, not a ConfigMap: a change then restarts the
pod, and a pod that a rollout has not reached keeps its old files, also through a restart of its container.
*/}}
{{- define "tandem.annotations" -}}
{{- with .root.Values.pod.annotations }}
{{ toYaml . }}
{{- end }}
{{- range $name, $text := .files }}
tandem/{{ $name }}.yaml: | {{- $text | nindent 2 }}
{{- end }}
{{- end }}

{{/* Takes the same. Returns the fields of a pod's spec that do not depend on its containers. */}}
{{- define "tandem.pod" -}}
{{- $values := .root.Values -}}
automountServiceAccountToken: false
enableServiceLinks: false
terminationGracePeriodSeconds: {{ mul 3 $values.shutdownSeconds | add 40 }}
{{- range $key, $value := pick $values.pod "securityContext" "nodeSelector" "tolerations" "priorityClassName" "serviceAccountName" }}
{{- if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- with $values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
volumes:
  - name: config
    downwardAPI:
      items:
        {{- range keys .files | sortAlpha }}
        - path: {{ . }}.yaml
          fieldRef:
            fieldPath: metadata.annotations['tandem/{{ . }}.yaml']
        {{- end }}
  {{- $archives := and (has .component (list "node" "check" "restore")) (not (.group).isWitness) (ne (toString .program) "ledger") }}
  {{- range $name, $secret := dict "archive-key" (and $archives ($values.archive).credentialsSecret)
    "tls-node" $values.tls.nodeSecret "tls-proxy" $values.tls.proxySecret
    "rights" (and (ne .component "key") (include "tandem.keySecret" .root)) }}
  {{- if $secret }}
  - name: {{ $name }}
    secret: {secretName: {{ quote $secret }}, defaultMode: 288} # 0440
  {{- end }}
  {{- end }}
  {{- range $values.pod.volumes }}
  - {{ toJson . }}
  {{- end }}
{{- end }}

{{/* Takes what tandem.pod, tandem.antiAffinity and tandem.container take. Returns the spec of a pod that serves. */}}
{{- define "tandem.serverSpec" -}}
{{ include "tandem.pod" . }}
affinity: {{- include "tandem.antiAffinity" . | nindent 2 }}
{{- if hasKey .files "configsync" }}
# As a sidecar it stops last: consumers are served until the storage has handed over.
initContainers:
  - restartPolicy: Always
    {{- include "tandem.container" (set (omit . "program") "program" "configsync") | nindent 4 }}
{{- end }}
containers:
  - {{ include "tandem.container" . | indent 4 | trim }}
    {{- if and (.group).isWitness (semverCompare ">=1.30.0-0" .root.Capabilities.KubeVersion.Version) }}
    # An upgrade deletes this pod together with a node. The other node needs it until it has gone on alone.
    lifecycle:
      preStop:
        sleep: {seconds: {{ add .root.Values.shutdownSeconds 3 }}}
    {{- end }}
{{- end }}

{{/*
Takes a list: the name of a template that returns a pod's spec, and its argument. Returns that spec with pod.spec merged
in. Containers are matched by their program, so that a check or a restore runs the same image as the nodes.
*/}}
{{- define "tandem.spec" -}}
{{- $text := include (first .) (last .) }}
{{- with $patch := (last .).root.Values.pod.spec }}
  {{- $spec := fromYaml $text }}
  {{- range $container := concat $spec.containers ($spec.initContainers | default list) }}
    {{- $program := base $container.image | splitList ":" | first }}
    {{- range $patch.containers }}
      {{- if eq .name $program }}
        {{- include "tandem.merge" (list $container (omit . "name")) }}
      {{- end }}
    {{- end }}
  {{- end }}
  {{- include "tandem.merge" (list $spec (omit $patch "containers")) }}
  {{- $text = toYaml $spec }}
{{- end }}
{{- $text }}
{{- end }}

{{/* Takes a list of two maps, and merges the second into the first. The lists that a pod needs are only extended. */}}
{{- define "tandem.merge" -}}
{{- $into := first . }}
{{- $from := deepCopy (last .) }}
{{- range $key, $items := pick $from "volumes" "initContainers" "env" "volumeMounts" "ports" "args" }}
  {{- $_ := concat (get $into $key | default list) ($items | default list) | set $from $key }}
{{- end }}
{{- $_ := mergeOverwrite $into $from }}
{{- end }}

{{/* Takes the root and a program. Returns the fields that all containers have. */}}
{{- define "tandem.image" -}}
{{- $image := .root.Values.image -}}
image: {{ list $image.registry "tandem" .program | compact | join "/" }}:{{ $image.tag }}
imagePullPolicy: {{ empty $image.registry | ternary "Never" $image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}

{{/* Takes the root, a program and its group. With `check`, the container of that name checks its file and ends. */}}
{{- define "tandem.container" -}}
{{- $values := .root.Values }}
{{- $name := .check | default .program }}
{{- $kind := empty (.group).isWitness | ternary .program "witness" }}
{{- $archives := and ($values.archive).credentialsSecret (has $kind (list "broker" "storage")) -}}
name: {{ $name }}
{{ include "tandem.image" . }}
args:
  - -config=/etc/tandem/{{ .file | default $name }}.yaml
  {{- if .check }}
  - -check-config
  {{- end }}
  {{- include "tandem.args" . | indent 2 }}
{{- if or .group $values.pod.env }}
env:
  {{- if and .group .check }}
  - {name: NODE, value: "0"}
  {{- else if .group }}
  - name: NODE
    valueFrom:
      fieldRef:
        fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
  {{- if eq .program "ledger" }}
  - name: TANDEMCTL_LEDGER_ADDR
    value: {{ include "tandem.addresses" (dict "group" .group "port" 20911) }}
  {{- else }}
  - name: TANDEMCTL_ADDR
    value: {{ include "tandem.addresses" (dict "group" .group "port" 10911) }}
  {{- if not .group.isWitness }}
  - name: TANDEMCTL_CONFIG_ADDR
    value: {{ include "tandem.addresses" (dict "group" .group "port" 10921) }}
  {{- end }}
  {{- end }}
  {{- if include "tandem.callsByTLS" .root }}
  - {name: TANDEMCTL_TLS_CA, value: /tls/node/ca.crt}
  - {name: TANDEMCTL_TLS_CERT, value: /tls/node/tls.crt}
  - {name: TANDEMCTL_TLS_KEY, value: /tls/node/tls.key}
  {{- end }}
  - {name: TANDEMCTL_KEY_FILE, value: /rights/cluster.key}
  {{- end }}
  {{- if $archives }}
  - {name: SSL_CERT_FILE, value: /archive-key/ca.crt}
  {{- end }}
  {{- range $values.pod.env }}
  - {{ toJson . }}
  {{- end }}
{{- end }}
volumeMounts:
  - {name: config, mountPath: /etc/tandem, readOnly: true}
  {{- if and .group (not .check) }}
  - {name: data, mountPath: /data}
  {{- end }}
  {{- if $values.tls.nodeSecret }}
  - {name: tls-node, mountPath: /tls/node, readOnly: true}
  {{- end }}
  {{- if and $values.tls.proxySecret (has $kind (list "broker" "proxy")) }}
  - {name: tls-proxy, mountPath: /tls/proxy, readOnly: true}
  {{- end }}
  - {name: rights, mountPath: /rights, readOnly: true}
  {{- if $archives }}
  - {name: archive-key, mountPath: /archive-key, readOnly: true}
  {{- end }}
  {{- range $values.pod.volumeMounts }}
  - {{ toJson . }}
  {{- end }}
{{- if .check }}
resources:
  requests: {cpu: 10m, memory: 32Mi}
  limits: {cpu: 500m, memory: 128Mi}
{{- else }}
resources: {{ get $values.resources $kind | default dict | toJson }}
{{- include "tandem.probes" . }}
{{- end }}
{{- end }}

{{/* /healthz answers from the first moment, also during a recovery or an election, so neither is cut short. */}}
{{- define "tandem.probes" }}
{{- $debug := include "tandem.debugPort" . }}
ports:
  - {name: {{ eq .program "configsync" | ternary "metrics-tables" "metrics" }}, containerPort: {{ $debug }}}
  {{- if and (has .program (list "broker" "proxy")) (not (.group).isWitness) }}
  - {name: clients, containerPort: 8081}
  {{- range include "tandem.classicPorts" .root | fromYaml }}
  - {name: classic-{{ . }}, containerPort: {{ . }}}
  {{- else }}
  - {name: vip, containerPort: 8079}
  {{- end }}
  {{- range include "tandem.vipPorts" .root | fromYaml }}
  - {name: vip-{{ . }}, containerPort: {{ . }}}
  {{- end }}
  {{- end }}
livenessProbe:
  httpGet: {path: /healthz, port: {{ $debug }}}
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
readinessProbe:
  httpGet: {path: /readyz, port: {{ $debug }}}
  periodSeconds: 2
  timeoutSeconds: 2
{{- end }}

{{/* Takes what tandem.selector takes. Selects the pods of which only one may be lost: a pair counts its witness. */}}
{{- define "tandem.voters" -}}
{{- if (.group).voters -}}
matchLabels: {{- include "tandem.selector" (omit . "group") | nindent 2 }}
matchExpressions:
  - {key: tandem/group, operator: In, values: {{ toJson .group.voters }}}
{{- else -}}
matchLabels: {{- include "tandem.selector" . | nindent 2 }}
{{- end }}
{{- end }}

{{/* Takes what tandem.selector takes, and whether sharing a machine is forbidden. Keeps these pods apart. */}}
{{- define "tandem.antiAffinity" -}}
{{- $pods := include "tandem.voters" . | fromYaml | toJson -}}
podAntiAffinity:
  {{- if .required }}
  requiredDuringSchedulingIgnoredDuringExecution:
    - {topologyKey: kubernetes.io/hostname, labelSelector: {{ $pods }}}
  {{- end }}
  preferredDuringSchedulingIgnoredDuringExecution:
    {{- range $key, $weight := dict "kubernetes.io/hostname" 100 "topology.kubernetes.io/zone" 50 }}
    - weight: {{ $weight }}
      podAffinityTerm: {topologyKey: {{ $key }}, labelSelector: {{ $pods }}}
    {{- end }}
{{- end }}

{{/* Takes what tandem.selector takes, and a name. */}}
{{- define "tandem.disruptionBudget" -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .name }}
  labels: {{- include "tandem.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector: {{- include "tandem.voters" . | nindent 4 }}
{{- end }}

{{/* Takes a volume of the values. Returns the claims of a node. */}}
{{- define "tandem.claim" -}}
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata:
    name: data
  spec:
    accessModes: [ReadWriteOnce]
    {{- with .storageClass }}
    storageClassName: {{ quote . }}
    {{- end }}
    resources:
      requests:
        storage: {{ .size }}
{{- end }}
