// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// WarningsError refuses a job whose rules have made findings errors.
type WarningsError struct {
	// Errors is not empty.
	Errors []*volleyv1.Finding
}

// RefuseErrors returns a WarningsError if the list has errors, and otherwise nil.
func RefuseErrors(list []*volleyv1.Finding) error {
	errs := slices.DeleteFunc(slices.Clone(list), func(f *volleyv1.Finding) bool { return !finding.IsError(f) })
	if len(errs) == 0 {
		return nil
	}
	return &WarningsError{Errors: errs}
}

// Error is for where the findings cannot be shown, such as the reason of a job's failure.
func (e *WarningsError) Error() string {
	return render.Clean(finding.Sentence(e.Errors[0])) + "; " + e.HowToGoOn(finding.JobFile)
}

// HowToGoOn names the rules that let the job start.
func (e *WarningsError) HowToGoOn(language finding.Language) string {
	const begin = "to go on anyway, add "
	switch language {
	case finding.Command:
		return begin + "`" + e.joinKinds("--set warnings.%s=warn", " ") + "`"
	case finding.Python, finding.PythonFunction, finding.PythonBatches:
		return begin + "warnings={" + e.joinKinds(`"%s": "warn"`, ", ") + "}"
	}
	return begin + "`warnings: {" + e.joinKinds("%s: warn", ", ") + "}`"
}

func (e *WarningsError) joinKinds(format, separator string) string {
	var rules []string
	for _, f := range e.Errors {
		rules = append(rules, fmt.Sprintf(format, render.Clean(f.GetKind())))
	}
	slices.Sort(rules)
	return strings.Join(slices.Compact(rules), separator)
}
