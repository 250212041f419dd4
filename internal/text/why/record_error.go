// SPDX-License-Identifier: Apache-2.0

package why

import "strings"

// RecordSummary is the error of a record for a line of text. The Python package reports an exception as one line,
// followed by its traceback and its pickle, which are left out. The task's log has the traceback too.
func RecordSummary(recordError string) string {
	summary, rest, _ := strings.Cut(recordError, "\n")
	if strings.HasPrefix(rest, "Traceback (most recent call last):") || strings.Contains(rest, "\npickle: ") {
		return summary
	}
	return recordError
}
