// SPDX-License-Identifier: Apache-2.0

package finding

import (
	"cmp"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestValuesInARemedyStayText(t *testing.T) {
	t.Parallel()
	kind := Kind{Remedy: "move <subject> to <folder> with a < b"}
	const want = "lost; move <folder> to <subject> with a < b"
	if got := Sentence(kind.New("<folder>", "lost", "folder", "<subject>")); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRemedyIsInTheCallersLanguage(t *testing.T) {
	t.Parallel()
	for _, kind := range Kinds() {
		list := []*volleyv1.Finding{kind.NewWithRemedy("<subject>", "text", "its own")}
		for language, remedy := range map[Language]string{
			JobFile: "", Command: kind.CommandRemedy, Python: kind.PythonRemedy, PythonFunction: cmp.Or(kind.FunctionRemedy, kind.PythonRemedy),
		} {
			want := cmp.Or(remedy, "its own")
			if got := InLanguage(language, list)[0].GetRemedy(); got != want {
				t.Errorf("%s in language %d: got %q, want %q", kind.Name, language, got, want)
			}
		}
	}
}
