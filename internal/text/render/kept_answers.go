// SPDX-License-Identifier: Apache-2.0

package render

import (
	"strings"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// AnswerKeepingDetails lists what a limit's keeping of answers has beyond the defaults. k may be nil.
func AnswerKeepingDetails(k *volleyv1.AnswerKeeping) (words []string) {
	if len(k.GetPaths()) > 0 {
		words = append(words, "answer paths "+Clean(strings.Join(k.GetPaths(), " ")))
	}
	if k != nil && k.MaxAgeMs != nil {
		words = append(words, "answer age "+Duration(time.Duration(k.GetMaxAgeMs())*time.Millisecond))
	}
	if k.GetMaxBytes() > 0 {
		words = append(words, "answer space "+Bytes(k.GetMaxBytes()))
	}
	return words
}
