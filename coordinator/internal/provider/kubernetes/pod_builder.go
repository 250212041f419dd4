// SPDX-License-Identifier: Apache-2.0

package kubernetes

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/coordinator/internal/provider"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// ownerLabel stands for cluster and pool, since not every name of a pool can be the value of a label.
	ownerLabel      = "volley/owner"
	launchLabel     = "volley/launch"
	workerContainer = "worker"
	gpuResource     = "nvidia.com/gpu"

	dataDir    = "/.volley/data"
	programDir = "/.volley/bin"
	tokenDir   = "/.volley/join"

	// userID is that of Volley's image.
	userID = 65532
	// workerMemoryBytes is asked for on top of what tasks get.
	workerMemoryBytes = 256 << 20
)

// podBuilder makes the pods of a pool. It is immutable.
type podBuilder struct {
	settings    *volleyv1.Provider
	template    object
	pool, owner string
}

func podName(r provider.Request, index uint32) string {
	return fmt.Sprintf("volley-%s-%d", r.Launch.GetId(), index)
}

func (b podBuilder) buildPod(r provider.Request, name string) object {
	ownImage := b.settings.GetKubernetes().GetImage()
	merged := mergeObjects(defaultPod(r.Launch.GetOffer().GetSize()), b.template)
	container := onlyContainer(merged)
	templateImage, _ := container["image"].(string)
	image, program := cmp.Or(r.Launch.GetImage(), templateImage, ownImage), cmp.Or(b.settings.GetBinary(), "/usr/local/bin/volley")
	mounts := []any{object{"name": "volley-join", "mountPath": tokenDir, "readOnly": true}}
	volumes := []any{object{"name": "volley-join", "secret": object{"secretName": name}}}
	spec := object{"restartPolicy": "Never"}
	if image != ownImage {
		mount := object{"name": "volley-bin", "mountPath": programDir}
		// With the worker's resources it passes the same quotas, and adds nothing to what the pod requests.
		spec["initContainers"] = []any{mergeObjects(nil, object{
			"name": "copy-volley", "image": ownImage, "command": []any{"cp", program, programDir + "/volley"}, "volumeMounts": []any{mount},
			"resources": container["resources"], "securityContext": container["securityContext"],
			"imagePullPolicy": container["imagePullPolicy"], "terminationMessagePolicy": container["terminationMessagePolicy"],
		})}
		program, mounts, volumes = programDir+"/volley", append(mounts, mount), append(volumes, object{"name": "volley-bin", "emptyDir": object{}})
	}
	spec["volumes"] = volumes
	spec["containers"] = []any{object{"name": workerContainer, "image": image, "command": b.buildCommand(r, program), "volumeMounts": mounts}}
	return mergeObjects(merged, object{"apiVersion": "v1", "kind": "Pod", "spec": spec, "metadata": object{
		"name": name, "labels": object{ownerLabel: b.owner, launchLabel: r.Launch.GetId()}, "annotations": object{"volley/pool": b.pool},
	}})
}

func (b podBuilder) buildCommand(r provider.Request, program string) (command []any) {
	// Root in a pod lacks the capabilities for a sandbox. A machine's end reaches a pod as an eviction.
	flags := []string{"--pod-image=" + r.Launch.GetImage(), "--data", dataDir, "--task-user", "none", "--notices", "none"}
	if r.Launch.GetOffer().GetSize().GetMemoryBytes() == 0 { // or it would offer that of the node, which it has not requested
		flags = append(flags, "--memory", fmt.Sprint(workerMemoryBytes, "B"))
	}
	r.WorkerFlags = slices.Concat(flags, r.WorkerFlags)
	words := append([]string{program}, r.WorkerArgs(tokenDir+"/token")...)
	if setup := provider.SetupScript(b.settings.GetSetup()); setup != "" {
		words = append([]string{"/bin/sh", "-c", setup + `exec "$@"`, "sh"}, words...)
	}
	for _, word := range words {
		command = append(command, strings.ReplaceAll(word, "$", "$$")) // the kubelet expands $(NAME)
	}
	return command
}

// defaultPod has all that a template may change.
func defaultPod(size *volleyv1.Resources) object {
	memory := strconv.FormatInt(size.GetMemoryBytes()+workerMemoryBytes, 10)
	limits := object{}
	container := object{
		"name": workerContainer, "terminationMessagePolicy": "FallbackToLogsOnError",
		"resources":       object{"requests": object{"cpu": fmt.Sprint(size.GetCpuMilli(), "m"), "memory": memory}, "limits": limits},
		"securityContext": object{"allowPrivilegeEscalation": false, "capabilities": object{"drop": []any{"ALL"}}},
		"volumeMounts":    []any{object{"name": "volley-data", "mountPath": dataDir}, object{"name": "volley-shm", "mountPath": "/dev/shm"}},
	}
	spec := object{
		"containers": []any{container}, "automountServiceAccountToken": false, "enableServiceLinks": false,
		"terminationGracePeriodSeconds": 120, // to save checkpoints and logs
		"securityContext":               object{"runAsNonRoot": true, "runAsUser": userID, "runAsGroup": userID, "seccompProfile": object{"type": "RuntimeDefault"}},
		"volumes":                       []any{object{"name": "volley-data", "emptyDir": object{}}, object{"name": "volley-shm", "emptyDir": object{"medium": "Memory"}}},
	}
	if size.GetMemoryBytes() > 0 {
		limits["memory"] = memory
	}
	if size.GetGpu() > 0 {
		limits[gpuResource] = strconv.FormatInt(size.GetGpu(), 10)
		spec["tolerations"] = []any{object{"key": gpuResource, "operator": "Exists", "effect": "NoSchedule"}}
	} else {
		container["env"] = []any{object{"name": "NVIDIA_VISIBLE_DEVICES", "value": "void"}} // CUDA's images ask for all GPUs of the node
	}
	return object{"metadata": object{"labels": object{"app.kubernetes.io/name": "volley", "app.kubernetes.io/component": "worker"}}, "spec": spec}
}

func buildSecret(owner pod, token string) object {
	m := owner.Metadata
	return object{"apiVersion": "v1", "kind": "Secret", "immutable": true, "stringData": object{"token": token}, "metadata": object{
		"name": m.Name, "labels": m.Labels, "ownerReferences": []any{object{"apiVersion": "v1", "kind": "Pod", "name": m.Name, "uid": m.UID}},
	}}
}
