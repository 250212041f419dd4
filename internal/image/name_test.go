// SPDX-License-Identifier: Apache-2.0

package image

import (
	"fmt"
	"strings"
	"testing"
)

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("error: %v, want %q", err, want)
	}
}

func TestCanonical(t *testing.T) {
	t.Parallel()
	digest := "@" + digestOf(nil)
	for image, want := range map[string]string{
		"python":                      "index.docker.io/library/python:latest",
		"docker://docker.io/python:3": "index.docker.io/library/python:3",
		"team/app:RC1":                "index.docker.io/team/app:RC1",
		"localhost/app":               "localhost/app:latest",
		"Host.Example:5000/a/b":       "host.example:5000/a/b:latest",
		"[::1]:5000/a:1":              "[::1]:5000/a:1",
		"python" + digest:             "index.docker.io/library/python" + digest,
		"host:5000/a:1" + digest:      "host:5000/a" + digest,
	} {
		if got, err := Canonical(image); got != want {
			t.Errorf("%s: %s, %v; want %s", image, got, err, want)
		}
	}
	for image, want := range map[string]string{
		"Python:3":          `"Python" must be in lower case`,
		"host.example/Team": `"Team" must be in lower case`,
		"https://host/app":  "without https://",
		"python:":           "must specify a tag",
		"python:3 slim":     "tag can only contain",
		"python@sha256:abc": "64 hexadecimal digits",
		"a/../b":            "begin and end with a letter or digit",
		"":                  "begin and end with a letter or digit",
	} {
		_, err := Canonical(image)
		wantError(t, err, want)
	}
}

func TestIsPath(t *testing.T) {
	t.Parallel()
	for want, names := range map[bool][]string{
		true:  {".", "./root", "../root", "/root", "~/root", "root/", "app.tar", "out/app.tar.gz", "app.tar:app:1", "app.sif", "app.sqsh"},
		false: {"", "python", "python:3.12", "team/app", "host:5000/app", "docker://team/app.tar", "app:1.tar"},
	} {
		for _, name := range names {
			if IsPath(name) != want {
				t.Errorf("IsPath(%q) is not %v", name, want)
			}
		}
	}
}
