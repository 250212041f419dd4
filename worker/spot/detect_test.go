// SPDX-License-Identifier: Apache-2.0

package spot

import (
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/volley-batch/volley/internal/testing/imdsfake"
)

func firmware(files map[string]string) fstest.MapFS {
	tree := fstest.MapFS{}
	for name, text := range files {
		tree[name] = &fstest.MapFile{Data: []byte(text + "\n")}
	}
	return tree
}

func TestDetect(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name  string
		files map[string]string
		want  string
	}{
		{"EC2 on Nitro", map[string]string{"sys_vendor": "Amazon EC2", "product_name": "g5.xlarge", "bios_vendor": "Amazon EC2", "bios_version": "1.0"}, "ec2"},
		{"EC2 on Xen", map[string]string{"sys_vendor": "Xen", "product_name": "HVM domU", "bios_vendor": "Xen", "bios_version": "4.11.amazon"}, "ec2"},
		{"Google Cloud", map[string]string{"sys_vendor": "Google", "product_name": "Google Compute Engine", "bios_vendor": "Google"}, "gcp"},
		{"Azure", map[string]string{"sys_vendor": "Microsoft Corporation", "product_name": "Virtual Machine", "chassis_asset_tag": azureTag}, "azure"},
		{"Hyper-V", map[string]string{"sys_vendor": "Microsoft Corporation", "product_name": "Virtual Machine", "chassis_asset_tag": "None"}, "none"},
		{"Chromebook", map[string]string{"sys_vendor": "Google", "product_name": "Eve", "bios_vendor": "coreboot"}, "none"},
		{"other Xen", map[string]string{"sys_vendor": "Xen", "product_name": "HVM domU", "bios_version": "4.11.4"}, "none"},
		{"laptop", map[string]string{"sys_vendor": "LENOVO", "product_name": "21HM", "bios_vendor": "LENOVO"}, "none"},
		{"no firmware", nil, "none"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			if got := Detect(firmware(tt.files)); got != tt.want {
				t.Errorf("%q, want %q", got, tt.want)
			}
		})
	}
}

// TestAuto asks the cloud that it is in, and on a laptop nobody.
func TestAuto(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fake := imdsfake.New()
		cfg := Config{transport: inProcess{fake}, firmware: firmware(map[string]string{"sys_vendor": "LENOVO"})}
		w := watch(t, cfg)
		<-w.done // there is nothing to watch
		if n := fake.Requests(); n != 0 {
			t.Errorf("%d requests from a laptop", n)
		}
		cfg.firmware = firmware(map[string]string{"sys_vendor": "Amazon EC2"})
		fake.Interrupt(time.Now().Add(time.Minute))
		// As when the worker starts before the network: the firmware knows better.
		fake.Silence(true)
		w = watch(t, cfg)
		w.none(time.Minute)
		fake.Silence(false)
		if n := w.next(2 * soon); n.Source != "ec2" {
			t.Errorf("told %+v", n)
		}
		w.end()
	})
}

func TestConfigErrors(t *testing.T) {
	t.Parallel()
	network := &unreachable{}
	for name, cfg := range map[string]Config{
		"cloud":    {Cloud: "aws", transport: network},
		"interval": {Cloud: "ec2", Interval: -1, transport: network},
		"grace":    {Cloud: "ec2", Grace: -1, transport: network},
	} {
		if err := Watch(t.Context(), cfg, func(Notice) {}); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
	if network.requests != 0 {
		t.Error("asked, with a configuration that is refused")
	}
}
