// SPDX-License-Identifier: Apache-2.0

package limit

import "sync"

// maxAnswerPaths bounds the paths for which an average size of answers is kept.
const maxAnswerPaths = 1024

// answerSizes has the average number of tokens in answers, by job, limit, path and model.
type answerSizes struct {
	mu     sync.Mutex
	answer map[string]float64
}

func (t *answerSizes) average(path string) (uint64, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n, known := t.answer[path]
	return uint64(n), known
}

// add updates a moving average, with a weight of 1/8.
func (t *answerSizes) add(path string, tokens uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	was, known := t.answer[path]
	switch {
	case !known:
		if t.answer == nil || len(t.answer) >= maxAnswerPaths {
			t.answer = map[string]float64{}
		}
		was = float64(tokens)
	default:
		was += (float64(tokens) - was) / 8
	}
	t.answer[path] = was
}
