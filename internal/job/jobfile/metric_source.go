// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"slices"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// signsOfReport are in a program that reports its metric itself: in its file of results, on its socket, or through the
// Python package.
var signsOfReport = []string{"results.json", "VOLLEY_RESULTS_JSON", "VOLLEY_SOCKET", "import volley", "from volley"}

// maxSearchedProgramBytes is how much of a job's compiled programs is searched for signsOfReport.
const maxSearchedProgramBytes = 16 << 20

// needsMetricFiles returns JobSpec.needs_metric_files. texts are those of readProgramTexts.
func needsMetricFiles(spec *volleyv1.JobSpec, texts []programText, inputs []*inputItem) bool {
	metric := spec.GetMetric()
	if metric.GetName() == "" || metric.GetPattern() != "" || spec.GetSpace().GetMap() != nil {
		return false // no worker reads files then
	}
	if slices.ContainsFunc(texts, func(t programText) bool { return hasSignOfReport(t.text) }) {
		return false
	}
	left := int64(maxSearchedProgramBytes)
	for _, it := range inputs {
		isProgram := it.input.GetMode()&0o111 != 0 && strings.Contains(texts[0].text, it.name)
		if !isProgram || it.size <= maxSearchedFile || it.size > left {
			continue
		}
		left -= it.size
		if hasSignOfReport(string(readPrefix(it.abs, it.size))) {
			return false
		}
	}
	return true
}

func hasSignOfReport(text string) bool {
	return slices.ContainsFunc(signsOfReport, func(sign string) bool { return strings.Contains(text, sign) })
}
