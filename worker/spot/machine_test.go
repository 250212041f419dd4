// SPDX-License-Identifier: Apache-2.0

package spot

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/volley-batch/volley/internal/testing/imdsfake"
)

// documents answers with a text for each path, and refuses who does not send the header.
func documents(header, value string, texts map[string]string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		text, ok := texts[r.URL.Path]
		switch {
		case r.Header.Get(header) != value:
			http.Error(w, "no", http.StatusForbidden)
		case !ok:
			http.NotFound(w, r)
		default:
			fmt.Fprint(w, text)
		}
	})
}

func TestDescribe(t *testing.T) {
	t.Parallel()
	ec2 := func(texts map[string]string) http.Handler {
		fake := imdsfake.New()
		for path, text := range texts {
			fake.Set(path, text)
		}
		return fake
	}
	gcp := func(texts map[string]string) http.Handler { return documents("Metadata-Flavor", "Google", texts) }
	azure := func(text string) http.Handler {
		return documents("Metadata", "true", map[string]string{"/metadata/instance/compute": text})
	}
	const instance = "/computeMetadata/v1/instance/"
	tests := []struct {
		name, cloud string
		service     http.Handler
		want        Machine
	}{
		{"EC2 Spot", "ec2", ec2(map[string]string{"instance-life-cycle": "spot", "instance-type": "g5.xlarge", "placement/availability-zone": "eu-west-1a"}), Machine{true, "g5.xlarge", "eu-west-1a"}},
		{"EC2 on demand", "ec2", ec2(map[string]string{"instance-life-cycle": "on-demand", "instance-type": "m7i.large"}), Machine{false, "m7i.large", ""}},
		{"Google Spot", "gcp", gcp(map[string]string{
			instance + "scheduling/preemptible": "TRUE", instance + "machine-type": "projects/7/machineTypes/a2-highgpu-1g", instance + "zone": "projects/7/zones/europe-west4-b",
		}), Machine{true, "a2-highgpu-1g", "europe-west4-b"}},
		{"Google", "gcp", gcp(map[string]string{instance + "scheduling/preemptible": "FALSE"}), Machine{}},
		{"Azure Spot", "azure", azure(`{"priority": "Spot", "vmSize": "Standard_NC6", "location": "westeurope", "zone": "2"}`), Machine{true, "Standard_NC6", "westeurope-2"}},
		{"Azure", "azure", azure(`{"priority": "", "vmSize": "Standard_D2s_v5", "location": "westeurope", "zone": ""}`), Machine{false, "Standard_D2s_v5", "westeurope"}},
		{"a login page", "gcp", gcp(map[string]string{instance + "machine-type": "<html>", instance + "zone": "Please log in"}), Machine{}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			got, ok := Describe(t.Context(), Config{Cloud: tt.cloud, transport: inProcess{tt.service}})
			if !ok || got != tt.want {
				t.Errorf("got %+v, %v; want %+v", got, ok, tt.want)
			}
		})
	}
}

// TestDescribeNobody asks nobody on a laptop, gives a cloud up that was named and is not
// there, and waits for one that the firmware names.
func TestDescribeNobody(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fake := imdsfake.New()
		fake.Silence(true)
		cfg := Config{transport: inProcess{fake}, firmware: firmware(map[string]string{"sys_vendor": "LENOVO"})}
		if m, ok := Describe(t.Context(), cfg); ok || fake.Requests() != 0 {
			t.Errorf("a laptop is %+v, after %d requests", m, fake.Requests())
		}
		cfg.Cloud = "ec2"
		if m, ok := Describe(t.Context(), cfg); ok {
			t.Errorf("nobody said %+v", m)
		}
		cfg.Cloud, cfg.firmware = "auto", firmware(map[string]string{"sys_vendor": "Amazon EC2"})
		fake.Set("instance-life-cycle", "spot")
		time.AfterFunc(10*time.Minute, func() { fake.Silence(false) })
		if m, ok := Describe(t.Context(), cfg); !ok || !m.Spot {
			t.Errorf("the service that was away said %+v, %v", m, ok)
		}
		fake.Silence(true)
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if m, ok := Describe(ctx, cfg); ok {
			t.Errorf("nobody said %+v", m)
		}
	})
}

// TestWanted: only what the cloud does by itself counts as taken away.
func TestWanted(t *testing.T) {
	t.Parallel()
	action, err := parseAction([]byte(`{"action":"terminate","time":"2026-01-02T15:04:05Z"}`))
	if err != nil || action[0].ByOwner {
		t.Errorf("interruption: %+v, %v", action, err)
	}
	lifecycle, err := parseLifecycle([]byte("Terminated"))
	if err != nil || !lifecycle[0].ByOwner {
		t.Errorf("scaling in: %+v, %v", lifecycle, err)
	}
}
