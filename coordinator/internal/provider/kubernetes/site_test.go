// SPDX-License-Identifier: Apache-2.0

package kubernetes

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/volley-batch/volley/coordinator/internal/provider"
	"github.com/volley-batch/volley/coordinator/internal/provider/providertest"
	"github.com/volley-batch/volley/internal/cluster/kubeapi"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// strictSite admits only pods whose JSON contains a text. It forbids listing nodes unless it has some.
type strictSite struct {
	demand, refusal string
	nodeLabels      []object
}

func (s strictSite) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	var items []any
	switch isNodes := r.URL.Path == "/api/v1/nodes"; {
	case isNodes && s.nodeLabels != nil:
		for _, labels := range s.nodeLabels {
			items = append(items, object{"metadata": object{"labels": labels}})
		}
	case isNodes, strings.Contains(string(body), `"containers"`) && !strings.Contains(string(body), s.demand):
		w.WriteHeader(http.StatusForbidden)
	}
	_ = json.NewEncoder(w).Encode(object{"items": items, "message": s.refusal + " " + string(body)})
}

func (s strictSite) openProvider(t *testing.T, template string) *podProvider {
	settings := newSettings(&volleyv1.KubernetesProvider{Kubeconfig: serveCluster(t, s), PodTemplate: template})
	return providertest.Backend{New: New, Settings: settings}.Open(t, "one", "pool").(*podProvider)
}

func requestFor(size *volleyv1.Resources) provider.Request {
	return provider.Request{Launch: &volleyv1.Launch{Id: "a", Machines: 2, Offer: &volleyv1.Offer{Size: size}}}
}

func TestPodMeetsRulesOfNamespace(t *testing.T) {
	r := requestFor(&volleyv1.Resources{CpuMilli: 2000})
	for refusal, demand := range map[string]string{
		"": `"limits":{}`,
		"failed quota: q: must specify limits.cpu for: worker; limits.memory for: worker":   `"limits":{"cpu":"2000m","memory":"2415919104"}`,
		`Invalid value: "2": must be less than or equal to cpu limit of 500m`:               `"limits":{"cpu":"2000m"}`,
		"maximum cpu usage per Pod is 8.  No limit is specified":                            `"limits":{"cpu":"2000m"}`,
		"cpu max limit to request ratio per Container is 2, but provided ratio is 4.000000": `"limits":{"cpu":"2000m"}`,
		"minimum memory usage per Container is 1Gi, but request is 268435456":               `"memory":"1073741824"`,
		"minimum cpu usage per Container is 2500m, but request is 2":                        `"cpu":"2500m"`,
		"runAsUser: Invalid value: 65532: must be in the ranges: [1000, 1999]":              `{"runAsNonRoot":true,"seccomp`,
	} {
		p := strictSite{demand: demand, refusal: refusal}.openProvider(t, "")
		_, err := p.Start(t.Context(), r)
		if tried := p.Try(t.Context(), r); err != nil || tried != nil {
			t.Errorf("Start: %v; Try: %v", err, tried)
		}
	}
	_, err := strictSite{demand: "the impossible", refusal: "must specify limits.cpu for: sidecar"}.openProvider(t, "").Start(t.Context(), r)
	if f := provider.FailureOf(err); f == nil || f.Scope != provider.ScopePool {
		t.Errorf("a rule that cannot be met gives %v", err)
	}
}

func TestWhetherWaitingHelps(t *testing.T) {
	for message, helps := range map[string]bool{
		"exceeded quota: q, requested: cpu=500m,memory=1342177280, used: cpu=2,memory=1Gi, limited: cpu=2,memory=2Gi": true,
		"exceeded quota: q, requested: cpu=500m,memory=2Gi, used: cpu=2,memory=0, limited: cpu=2,memory=2G":           false,
		"maximum memory usage per Container is 4Gi, but limit is 8Gi":                                                 false,
	} {
		if f := provider.FailureOf(classifyError(&kubeapi.Error{Code: http.StatusForbidden, Message: message})); f.Scope != provider.ScopeSize || f.WaitingHelps != helps {
			t.Errorf("%s: scope %v, waiting helps: %v", message, f.Scope, f.WaitingHelps)
		}
	}
}

func TestPodGoesToItsGPUs(t *testing.T) {
	const product = "nvidia.com/gpu.product"
	const inZone = `{"spec": {"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [{"matchExpressions": [{"key": "zone"}]}]}}}}}`
	mixed := []object{{product: "NVIDIA-A100-SXM4-80GB"}, {product: "NVIDIA-A10"}}
	for _, c := range []struct {
		nodes                     []object
		model                     string
		memory                    int64
		template, demand, warning string
	}{
		{nodes: mixed, model: "a100 80gb", demand: `"values":["NVIDIA-A100-SXM4-80GB"]}]}]`},
		{nodes: mixed, model: "a10", demand: `{"name":"VOLLEY_COUNTED_GPU_MODEL","value":"a10"}`},
		{nodes: mixed, memory: 40 << 30, demand: `"nodeSelectorTerms":[{"matchExpressions":[{"key":"nvidia.com/gpu.memory","operator":"Gt","values":["40959"]}]}]`},
		{nodes: mixed, model: "a10", template: inZone, demand: `Terms":[{"matchExpressions":[{"key":"zone"},{"key":"` + product + `","operator":"In","values":["NVIDIA-A10"]}]}]`},
		{nodes: mixed, model: "l4", demand: `"NVIDIA-L4"`, warning: "the nodes have NVIDIA-A10, NVIDIA-A100"},
		{nodes: []object{{"cloud.google.com/gke-accelerator": "nvidia-tesla-t4"}}, model: "t4", demand: `["nvidia-tesla-t4"]`},
		{model: "l4", demand: `"nodeAffinity":{"preferred`, warning: "allow `list` on nodes"},
		{model: "größte", demand: `"spec":{"automount`, warning: "nodeSelector"},
	} {
		p := strictSite{demand: c.demand, nodeLabels: c.nodes}.openProvider(t, c.template)
		r := requestFor(&volleyv1.Resources{Gpu: 1, GpuRequest: &volleyv1.GpuRequest{Model: c.model, MemoryBytes: c.memory}})
		_, err := p.Start(t.Context(), r)
		warning := strings.Join(finding.Sentences(p.WarnOf(t.Context(), r)), "")
		if err != nil || !strings.Contains(warning, c.warning) || (c.warning == "") != (warning == "") {
			t.Errorf("%+v: %v, warning %q", c, err, warning)
		}
	}
}

func TestPodHasWholeNeed(t *testing.T) {
	r := requestFor(&volleyv1.Resources{CpuMilli: 3000, Gpu: 1})
	r.UsualMemoryBytes = 768 << 20
	b := podBuilder{settings: &volleyv1.Provider{DiskBytes: 5000}, template: object{"metadata": object{"labels": object{"kueue.x-k8s.io/queue-name": "q"}}}}
	built, err := json.Marshal(b.buildPod(r, "name", namespaceRules{}))
	for _, want := range []string{
		`{"limits":{"nvidia.com/gpu":"1"},"requests":{"cpu":"3000m","ephemeral-storage":"5000","memory":"1073741824"}}`,
		`do-not-disrupt":"true"`, `pod-group-name":"volley-a"`, `pod-group-total-count":"2"`,
	} {
		if err != nil || !strings.Contains(string(built), want) {
			t.Errorf("%s lacks %s: %v", built, want, err)
		}
	}
}

func TestInitContainerCopiesWhatTheImageHas(t *testing.T) {
	image, volume := t.TempDir(), t.TempDir()
	var args []string
	for _, word := range buildCopyCommand(requestFor(&volleyv1.Resources{Gpu: 1}), image+"/volley") {
		args = append(args, strings.Replace(word.(string), programDir, volume, 1))
	}
	for _, name := range []string{"/volley", "/volley-nvml"} {
		if err := os.WriteFile(image+name, []byte(name), 0o600); err != nil {
			t.Fatal(err)
		}
		err := exec.CommandContext(t.Context(), args[0], args[1:]...).Run()
		if copied, _ := os.ReadFile(volume + name); err != nil || string(copied) != name {
			t.Errorf("%s has %q: %v", name, copied, err)
		}
	}
}

func TestPullIsAwaited(t *testing.T) {
	for wait, isAwaited := range map[cause]bool{
		{Reason: "PodInitializing"}:                                       true,
		{Reason: "ErrImagePull", Message: "context deadline exceeded"}:    true,
		{Reason: "ImagePullBackOff", Message: "Back-off pulling image"}:   true,
		{Reason: "ErrImagePull", Message: "example.com/app:2: not found"}: false,
	} {
		var p pod
		err := json.Unmarshal(fmt.Appendf(nil, `{"spec": {"nodeName": "n"}, "status": {"containerStatuses": [{"state": {"waiting": {"reason": %q, "message": %q}}}]}}`, wait.Reason, wait.Message), &p)
		got := launchStatus("a", []pod{p})
		if err != nil || got.IsPreparing != isAwaited || (got.Phase == provider.Started) != isAwaited || !strings.HasPrefix(got.Reason, wait.Reason) {
			t.Errorf("%v: %+v, %v", wait, got, err)
		}
	}
}
