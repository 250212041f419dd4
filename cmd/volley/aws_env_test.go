// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os/exec"
	"strings"
	"testing"
)

func TestAwsEnvUnsetsWhatWouldOverruleIt(t *testing.T) {
	t.Parallel()
	for _, o := range []awsEnvOptions{{}, {perService: true, keepSession: true}} {
		sh := exec.CommandContext(t.Context(), "sh", "-c", o.shellLines("id", "secret")+"export")
		sh.Env = []string{"AWS_PROFILE=stale", "AWS_ENDPOINT_URL_BATCH=stale", "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=stale", "AWS_USE_FIPS_ENDPOINT=stale"}
		if out, err := sh.Output(); err != nil || strings.Contains(string(out), "stale") {
			t.Errorf("%+v: %s, %v", o, out, err)
		}
	}
}
