// SPDX-License-Identifier: Apache-2.0

package finding

import (
	"cmp"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/text"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Language is how the user has written the job, and so how a remedy must be spelled.
type Language int

// The languages of remedies.
const (
	JobFile Language = iota
	Command
	// Python is for a script that runs a job file, or a dict with its keys.
	Python
	PythonFunction
	// PythonBatches is for a function whose tasks write a table.
	PythonBatches
)

// LanguageOf says how the user has written a job.
func LanguageOf(spec *volleyv1.JobSpec) Language {
	switch spec.GetProvenance().GetCaller() {
	case volleyv1.JobCaller_JOB_CALLER_COMMAND:
		return Command
	case volleyv1.JobCaller_JOB_CALLER_PYTHON:
		return Python
	case volleyv1.JobCaller_JOB_CALLER_PYTHON_FUNCTION:
		if spec.GetResults().GetWrittenByTasks() {
			return PythonBatches
		}
		return PythonFunction
	}
	return JobFile
}

// KeepRemedy names a value that marks the remedy of a finding as the one for all languages.
const KeepRemedy = "keep_remedy"

// InLanguage returns the list with the remedies for that language, where the table has them.
func InLanguage(language Language, list []*volleyv1.Finding) (translated []*volleyv1.Finding) {
	for _, f := range list {
		if remedy := ownRemedy(KindNamed(f.GetKind()), language); remedy != "" && Value(f, KeepRemedy) == "" {
			f = proto.CloneOf(f)
			f.Remedy = fillRemedy(remedy, f)
		}
		translated = append(translated, f)
	}
	return translated
}

// ownRemedy returns "" if the remedy that a finding has holds for the language too.
func ownRemedy(kind *Kind, language Language) string {
	switch {
	case kind == nil || language == JobFile:
		return ""
	case language == Command:
		return kind.CommandRemedy
	case language == PythonBatches:
		return cmp.Or(kind.BatchesRemedy, kind.FunctionRemedy, kind.PythonRemedy)
	case language == PythonFunction:
		return cmp.Or(kind.FunctionRemedy, kind.PythonRemedy)
	}
	return kind.PythonRemedy
}

func fillRemedy(template string, f *volleyv1.Finding) string {
	if !strings.Contains(template, "<") {
		return template
	}
	pairs := []string{"<subject>", f.GetSubject()}
	for _, v := range f.GetValues() {
		pairs = append(pairs, "<"+v.GetName()+">", v.GetValue())
	}
	return text.Clip(strings.NewReplacer(pairs...).Replace(template), MaxTextBytes)
}

// Sentence returns the text and the remedy in one line, as the released text fields have them.
func Sentence(f *volleyv1.Finding) string {
	if f.GetRemedy() == "" {
		return f.GetText()
	}
	separator := "; "
	if kind := KindNamed(f.GetKind()); kind != nil && kind.Separator != "" {
		separator = kind.Separator
	}
	return f.GetText() + separator + f.GetRemedy()
}

// Sentences returns the Sentence of each finding.
func Sentences(list []*volleyv1.Finding) (lines []string) {
	for _, f := range list {
		lines = append(lines, Sentence(f))
	}
	return lines
}

// JoinSentences returns the findings that are not nil as an attempt's reason has them.
func JoinSentences(list ...*volleyv1.Finding) string {
	return strings.Join(Sentences(Append(nil, list...)), "; ")
}

// Label returns the word that users see before a finding: "hint", "warning" or "error".
func Label(f *volleyv1.Finding) string {
	switch f.GetSeverity() {
	case Info:
		return "hint"
	case Error:
		return "error"
	}
	return "warning"
}

// LabelledSentence is for the released text fields that have warnings among other lines, and mark them.
func LabelledSentence(f *volleyv1.Finding) string { return "warning: " + Sentence(f) }

// PlanHint returns a finding as the released hints of a plan have it.
func PlanHint(f *volleyv1.Finding) string {
	if f.GetSeverity() == Info {
		return Sentence(f)
	}
	return LabelledSentence(f)
}
