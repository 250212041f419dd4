// SPDX-License-Identifier: Apache-2.0

package secretvar

import (
	"os"
	"strings"
	"testing"
)

func TestSecretsAndReleasedIdentities(t *testing.T) {
	t.Parallel()
	type verdict struct{ isSecret, isOutsideJob, isOutsideBuild bool }
	for variables, want := range map[string]verdict{
		"DB_PASS HF_TOKEN OPENAI_API_KEY PGPASSWORD VOLLEY_PASSWORD_1":            {true, true, true},
		"GH_PAT SLURM_JWT api_key MYSQL_PWD DB=pg://a:b@host URL=http://h/?sig=1": {true, true, false},
		"JWT JWT_VALUE DB_PW PAT DOCKER_CREDS":                                    {true, false, false},
		"NETRC SSHPASS PASS":                                                      {true, false, true},
		"MAX_TOKENS TOKENIZERS_PARALLELISM PASS_RATE UV_INDEX_COMPASS_USERNAME":   {false, false, true},
		"PATH LD_LIBRARY_PATH PWD GIT_AUTHOR_NAME URL=http://host/a@b":            {false, false, false},
	} {
		for variable := range strings.FieldsSeq(variables) {
			name, value, _ := strings.Cut(variable, "=")
			if got := (verdict{IsSecret(name, value), IsOutsideJobIdentity(name, value), IsOutsideBuildIdentity(name)}); got != want {
				t.Errorf("%s: got %+v, want %+v", variable, got, want)
			}
		}
	}
}

func TestPythonHasTheSameNames(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../../python/src/volley/_brief_exception.py")
	if joined := strings.ReplaceAll(string(text), "\"\n    r\"", ""); !strings.Contains(joined, `r"`+namePattern+`"`) {
		t.Errorf("_SECRET_NAME is not %s; %v", namePattern, err)
	}
}
