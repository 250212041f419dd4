// SPDX-License-Identifier: Apache-2.0

package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/internal/provider"
	"github.com/volley-batch/volley/coordinator/internal/provider/shell"
	"github.com/volley-batch/volley/internal/cluster/kubeapi"
	"github.com/volley-batch/volley/internal/job/gpuname"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

type podProvider struct {
	api     *kubeapi.Client
	builder podBuilder
	nodes   gpuNodes
}

// New returns the provider of a Kubernetes pool.
func New(cfg provider.Config) (provider.Provider, error) {
	settings := cfg.Settings.GetKubernetes()
	if settings.GetImage() == "" {
		return nil, errors.New("--image is missing: name the image that `make dist` builds, as the cluster pulls it")
	}
	template, err := parseTemplate(settings.GetPodTemplate())
	if err != nil {
		return nil, fmt.Errorf("pod template: %w", err)
	}
	return &podProvider{
		api:     kubeapi.New(settings.GetKubeconfig(), settings.GetContext(), settings.GetNamespace()),
		builder: podBuilder{settings: cfg.Settings, template: template, pool: cfg.Pool, owner: shell.Mark(cfg.Cluster, cfg.Pool)},
	}, nil
}

func (p *podProvider) Offers(context.Context) ([]*volleyv1.Offer, error) {
	s := p.builder.settings
	return []*volleyv1.Offer{{
		Name: "pod", Size: proto.CloneOf(s.GetSize()), Resizable: true, FixedImage: true, PricePerHour: s.GetPricePerHour(), MaxRuntimeMs: s.GetMaxRuntimeMs(),
	}}, nil
}

func (p *podProvider) Describe(ctx context.Context, r provider.Request) (string, error) {
	models, _ := p.nodes.readModels(ctx, p.api, gpuRequestOf(r)) // a dry run needs no cluster
	var text strings.Builder
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	err := errors.Join(encoder.Encode(models.steerToGPUs(p.builder.buildPod(r, podName(r, 0), namespaceRules{}), gpuRequestOf(r))), encoder.Close())
	return text.String(), err
}

// Try makes every call of a launch's life as a dry run, which passes authorization, admission and quotas.
func (p *podProvider) Try(ctx context.Context, r provider.Request) error {
	const dryRun = "&dryRun=All"
	_, err := p.createPods(ctx, r, dryRun)
	if err == nil || errors.Is(classifyError(err), provider.ErrNoCapacity) {
		err = p.api.Do(ctx, http.MethodDelete, p.podsPath(r.Launch.GetId())+dryRun, nil, nil)
	}
	return classifyError(err)
}

func (p *podProvider) Start(ctx context.Context, r provider.Request) (provider.Status, error) {
	pods, err := p.createPods(ctx, r, "")
	if err == nil {
		return launchStatus(r.Launch.GetId(), pods), nil
	}
	err = classifyError(err)
	if len(pods) > 0 && (errors.Is(err, provider.ErrNoCapacity) || errors.Is(err, provider.ErrSettings)) {
		if err := p.End(ctx, r.Launch.GetId()); err != nil {
			return provider.Status{}, err
		}
	}
	return provider.Status{}, err
}

// createPods makes the pods and Secrets that a launch lacks. It returns the pods that exist, also with an error.
func (p *podProvider) createPods(ctx context.Context, r provider.Request, options string) ([]pod, error) {
	// A full quota would refuse a pod before Kubernetes finds that it exists.
	pods, err := p.listPods(ctx, r.Launch.GetId())
	if err != nil {
		return nil, err
	}
	options = "?fieldValidation=Strict" + options
	for i := range r.Launch.GetMachines() {
		name := podName(r, i)
		if slices.ContainsFunc(pods, func(made pod) bool { return made.Metadata.Name == name }) {
			continue
		}
		made, err := p.createPod(ctx, r, name, options)
		if err != nil {
			return pods, err
		}
		pods = append(pods, made)
	}
	for _, owner := range pods {
		err := p.api.Do(ctx, http.MethodPost, "secrets"+options, buildSecret(owner, r.Token), nil)
		if refusal, ok := errors.AsType[*kubeapi.Error](err); err != nil && (!ok || refusal.Reason != "AlreadyExists") {
			return pods, err
		}
	}
	return pods, nil
}

// createPod adapts a refused pod for as long as the refusals name new rules.
func (p *podProvider) createPod(ctx context.Context, r provider.Request, name, options string) (made pod, err error) {
	models, err := p.nodes.readModels(ctx, p.api, gpuRequestOf(r))
	if err != nil {
		return made, err
	}
	for rules := (namespaceRules{}); ; {
		err = p.api.Do(ctx, http.MethodPost, "pods"+options, models.steerToGPUs(p.builder.buildPod(r, name, rules), gpuRequestOf(r)), &made)
		learned := rules.withRefusal(err)
		if learned == rules {
			return made, err
		}
		rules = learned
	}
}

func gpuRequestOf(r provider.Request) *volleyv1.GpuRequest {
	return r.Launch.GetOffer().GetSize().GetGpuRequest()
}

// WarnOf tells of GPUs that no node is known to have.
func (p *podProvider) WarnOf(ctx context.Context, r provider.Request) []*volleyv1.Finding {
	want := gpuRequestOf(r)
	models, _ := p.nodes.readModels(ctx, p.api, want) // Try reports the error
	switch names := models.allNames(); {
	case want.GetMigProfile() != "":
		return []*volleyv1.Finding{finding.GPURequestUnmatched.NewWithRemedy(want.GetMigProfile(), "a pod cannot ask for gpu.mig",
			"write `gpu: 1`, and choose nodes that hand out MIG instances in --pod-template")}
	case models == nil:
	case len(names) == 0:
		return []*volleyv1.Finding{finding.GPURequestUnmatched.NewWithRemedy(want.GetModel(), "no labels of GPU nodes can be read, so a pod may get other GPUs than the job asks for",
			"allow `list` on nodes, or give --pod-template a nodeSelector")}
	case !slices.ContainsFunc(names, func(name string) bool { return gpuname.IsOfModel(name, want.GetModel()) }):
		return []*volleyv1.Finding{finding.GPURequestUnmatched.New(want.GetModel(),
			fmt.Sprintf("pods wait for a node with the GPU model %q; the nodes have %s", want.GetModel(), strings.Join(names, ", ")))}
	}
	return nil
}

// podsPath selects the pods of a launch, or with "" those of the pool.
func (p *podProvider) podsPath(launchID string) string {
	selector := ownerLabel + "=" + p.builder.owner
	if launchID != "" {
		selector += "," + launchLabel + "=" + launchID
	}
	return "pods?labelSelector=" + url.QueryEscape(selector)
}

func (p *podProvider) listPods(ctx context.Context, launchID string) (pods []pod, err error) {
	for next := ""; ; {
		var page struct {
			Metadata struct{ Continue string }
			Items    []pod
		}
		if err := p.api.Do(ctx, http.MethodGet, p.podsPath(launchID)+"&limit=500&continue="+url.QueryEscape(next), nil, &page); err != nil {
			return nil, err
		}
		pods, next = append(pods, page.Items...), page.Metadata.Continue
		if next == "" {
			return pods, nil
		}
	}
}

func (p *podProvider) List(ctx context.Context) (list []provider.Status, err error) {
	pods, err := p.listPods(ctx, "")
	byLaunch := map[string][]pod{}
	for _, one := range pods {
		if id := one.Metadata.Labels[launchLabel]; id != "" {
			byLaunch[id] = append(byLaunch[id], one)
		}
	}
	for id, pods := range byLaunch {
		list = append(list, launchStatus(id, pods))
	}
	return list, err
}

func (p *podProvider) End(ctx context.Context, launchID string) error {
	return p.api.Do(ctx, http.MethodDelete, p.podsPath(launchID), nil, nil)
}

func (p *podProvider) Close() error {
	p.api.Close()
	return nil
}
