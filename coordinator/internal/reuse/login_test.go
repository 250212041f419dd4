// SPDX-License-Identifier: Apache-2.0

package reuse

import volleyv1 "github.com/volley-batch/volley/proto/volley/v1"

func loginRows() []row {
	onHost := func(j *Job, loginEnv string, named ...string) *Job {
		j.Spec.LoginEnv = loginEnv == "true"
		j.Spec.AutoLoginEnv = loginEnv == "auto"
		j.Spec.Provenance.NodeCheck = &volleyv1.NodeCheck{Remote: true}
		j.LoginVariables = named
		return j
	}
	reuser := onHost(ran(2, 200), "")
	reuser.Reuses = true
	here := last()
	here.Spec.AutoLoginEnv = true
	return []row{
		{"no-override", "+", jobs(onHost(first(), ""), onHost(last(), "auto"))},
		{"no-override", "+", jobs(onHost(first(), "auto"), onHost(last(), ""))},
		{"no-override", "+", jobs(onHost(first(), "true", "DATA"), onHost(last(), "auto"))},
		{"no-override", "+", jobs(onHost(first(), "", "DATA"), here)},
		{"other-login-variables", "-", jobs(onHost(first(), "", "DATA"), onHost(last(), "auto"))},
		{"other-login-variables", "-", jobs(onHost(first(), "auto", "DATA"), onHost(last(), ""))},
		{"other-login-variables", "--", jobs(reuser, onHost(first(), "", "DATA"), onHost(last(), "auto"))},
		{"other-command", "-", jobs(onHost(first(), ""), onHost(last(), "true"))},
	}
}
