// SPDX-License-Identifier: Apache-2.0

package imagespec

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var digest = "sha256:" + strings.Repeat("ab", 32)

func TestID(t *testing.T) {
	t.Parallel()
	v := &volleyv1.ImageVariant{Layers: []*volleyv1.ImageLayer{{Digest: "sha256:1"}, {Digest: "sha256:2"}}, User: "app"}
	if got, want := ID(v), fmt.Sprintf("%x", sha256.Sum256([]byte("sha256:1\nsha256:2\n"))); got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

func TestValidate(t *testing.T) {
	t.Parallel()
	type (
		image   = *volleyv1.Image
		variant = *volleyv1.ImageVariant
	)
	for want, change := range map[string]func(image, variant){
		"<nil>":                        func(image, variant) {},
		"name:":                        func(i image, _ variant) { i.Name = "a\nb" },
		"digest:":                      func(i image, _ variant) { i.Digest = strings.Repeat("ab", 32) },
		`repository: "host/../x"`:      func(i image, _ variant) { i.Repository = "host/../x" },
		`repository: "a@host/x"`:       func(i image, _ variant) { i.Repository = "a@host/x" },
		`repository: "python"`:         func(i image, _ variant) { i.Repository = "python" },
		"variants: there are 0":        func(i image, _ variant) { i.Variants = nil },
		"variants[1].platform:":        func(i image, v variant) { i.Variants = append(i.Variants, v) },
		"variants[0].platform:":        func(_ image, v variant) { v.Platform = "windows/amd64" },
		"variants[0].layers:":          func(_ image, v variant) { v.Layers = nil },
		"variants[0].layers[0].digest": func(_ image, v variant) { v.Layers[0].Digest = "sha256:" + strings.Repeat("AB", 32) },
		"variants[0].layers[0].size":   func(_ image, v variant) { v.Layers[0].Size = -1 },
		"variants[0].env[0]":           func(_ image, v variant) { v.Env = []string{"=x"} },
		"variants[0].env, entrypoint,": func(_ image, v variant) { v.User = "a\x00" },
		"variants[0].env, entrypoint ": func(_ image, v variant) { v.Cmd = []string{strings.Repeat("x", maxConfigBytes)} },
	} {
		v := &volleyv1.ImageVariant{Platform: "linux/amd64", Layers: []*volleyv1.ImageLayer{{Digest: digest, Size: 1}}, Env: []string{"A="}}
		img := &volleyv1.Image{Name: "app", Digest: digest, Repository: "[::1]:5000/team/app", Variants: []variant{v}}
		change(img, v)
		if got := fmt.Sprint(Validate(img)); !strings.HasPrefix(got, want) {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

func TestShortDigest(t *testing.T) {
	t.Parallel()
	for digest, want := range map[string]string{"sha256:0123456789abcdef": "0123456789ab", "": "", "sha256:\x1b[2J\u009b\xff": "?[2J??"} {
		if got := ShortDigest(digest); got != want {
			t.Errorf("%q: %q, want %q", digest, got, want)
		}
	}
}
