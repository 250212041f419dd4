// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"encoding/json"
	"strings"
)

// parseJobIDList returns the member jobs of a DescribeJobs request; nil if there is none.
func parseJobIDList(body []byte) ([]string, error) {
	if ids, ok := splitPlainJobIDList(string(body)); ok {
		return ids, nil
	}
	var request struct {
		Jobs []string `json:"jobs"`
	}
	err := json.Unmarshal(body, &request)
	return request.Jobs, err
}

// splitPlainJobIDList reads a request as the SDKs write it, in a tenth of the time of encoding/json. It returns
// false for any other spelling.
func splitPlainJobIDList(body string) ([]string, bool) {
	body, isJobs := strings.CutPrefix(body, `{"jobs":`)
	body, opens := strings.CutPrefix(strings.TrimLeft(body, " "), "[")
	body, closes := strings.CutSuffix(body, "]}")
	if !isJobs || !opens || !closes {
		return nil, false
	}
	ids := strings.Split(body, ",")
	for n, item := range ids {
		item = strings.TrimLeft(item, " ")
		if len(item) < 2 || item[0] != '"' || item[len(item)-1] != '"' {
			return nil, false
		}
		ids[n] = item[1 : len(item)-1]
		if needsEscaping(ids[n]) {
			return nil, false
		}
	}
	return ids, true
}
