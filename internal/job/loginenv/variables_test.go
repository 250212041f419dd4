// SPDX-License-Identifier: Apache-2.0

package loginenv

import (
	"slices"
	"strings"
	"testing"
)

func TestSelectPassed(t *testing.T) {
	t.Parallel()
	passed := strings.Fields("HF_HOME=/a=b HF_TOKEN=x https_proxy=p SLURM_CONF=c BASH_FUNC_module%%=() RANKING=1")
	kept := strings.Fields("VOLLEY_TOKEN=x SLURM_JWT=x SLURM_NTASKS=2 PMIX_RANK=1 SSH_CLIENT=a PWD=/ OMP_NUM_THREADS=64 MASTER_PORT=1 " +
		"MKL_NUM_THREADS=64 OPENBLAS_NUM_THREADS=64 NUMEXPR_NUM_THREADS=64")
	if got := SelectPassed(slices.Concat(kept, passed)); !slices.Equal(got, passed) {
		t.Errorf("got %v, want %v", got, passed)
	}
}

func TestFindDropped(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ login, given, code, want string }{
		{"https_proxy=p NCCL_DEBUG=1 HF_HOME=a LS_COLORS=x", "", "", "HF_HOME NCCL_DEBUG https_proxy"},
		{"JULIA_DEPOT_PATH=a PERL5LIB=a R_LIBS=a R_LIBS_USER=a", "", "", "JULIA_DEPOT_PATH PERL5LIB R_LIBS R_LIBS_USER"},
		{"APPTAINER_BIND=a GRB_LICENSE_FILE=a", "", "", "APPTAINER_BIND GRB_LICENSE_FILE"},
		{"HF_HOME=a HF_TOKEN=b HF_ENDPOINT=", "HF_HOME=c HF_TOKEN", "", ""},
		{"CUDA_VERSION=12 CUDA_VISIBLE_DEVICES=0 SHELL=sh", "", "$SHELL", ""},
		{"A=1 B=1 C=1 D=1", "", "os.environ['A'] ${B:-x} ${oc.env:C} printenv\nD", "A B C D"},
		{"DATA=1 a(=1", "", `DATA = "$DATA_ROOT" "a("`, ""},
	} {
		if got := strings.Join(FindDropped(strings.Fields(tt.login), strings.Fields(tt.given), tt.code), " "); got != tt.want {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}

func TestExemptLoopback(t *testing.T) {
	t.Parallel()
	for login, added := range map[string]string{
		"A=1":                       "",
		"http_proxy=p no_proxy=*":   "",
		"http_proxy=p":              " no_proxy=localhost,127.0.0.1 NO_PROXY=localhost,127.0.0.1",
		"ALL_PROXY=p NO_PROXY=.lab": " no_proxy=.lab,localhost,127.0.0.1 NO_PROXY=.lab,localhost,127.0.0.1",
	} {
		if got := strings.Join(ExemptLoopback(strings.Fields(login)), " "); got != login+added {
			t.Errorf("%s: got %s", login, got)
		}
	}
}
