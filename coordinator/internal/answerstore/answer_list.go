// SPDX-License-Identifier: Apache-2.0

package answerstore

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/objstore"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxAnswersToRequest bounds an answerList, which each of its callers searches.
const maxAnswersToRequest = 10_000

// answerList is the answers to one request, without their content.
type answerList struct {
	objects objstore.Store
	prefix  string
	entries []listEntry
}

type listEntry struct {
	callers []*volleyv1.Caller // none: the object is damaged
	size    int64              // of the object, in bytes
}

func loadAnswerList(ctx context.Context, objects objstore.Store, prefix string) (*answerList, error) {
	l := &answerList{objects: objects, prefix: prefix}
	for {
		answer, object, err := l.readAnswer(ctx, len(l.entries))
		if errors.Is(err, objstore.ErrNotFound) {
			return l, nil
		}
		if err != nil {
			return nil, err
		}
		l.entries = append(l.entries, listEntry{answer.GetCallers(), object.Size})
	}
}

// readAnswer returns an empty answer for a damaged object.
func (l *answerList) readAnswer(ctx context.Context, position int) (*volleyv1.StoredAnswer, objstore.Object, error) {
	body, object, err := l.objects.Get(ctx, l.prefix+strconv.Itoa(position), 0, -1)
	if err != nil {
		return nil, object, err
	}
	defer func() { _ = body.Close() }()
	data, err := io.ReadAll(body)
	if err != nil {
		return nil, object, err
	}
	answer := &volleyv1.StoredAnswer{}
	if err := proto.Unmarshal(data, answer); err != nil {
		answer.Reset()
	}
	return answer, object, nil
}

// writeAnswer replaces an answer, or adds one after the last. It returns by how many bytes the list has grown.
func (l *answerList) writeAnswer(ctx context.Context, position int, answer *volleyv1.StoredAnswer) (int64, error) {
	data, err := proto.Marshal(answer)
	if err != nil {
		return 0, err
	}
	if _, err := l.objects.Put(ctx, l.prefix+strconv.Itoa(position), bytes.NewReader(data), objstore.Condition{}); err != nil {
		return 0, err
	}
	if position == len(l.entries) {
		l.entries = append(l.entries, listEntry{})
	}
	growth := int64(len(data)) - l.entries[position].size
	l.entries[position] = listEntry{answer.GetCallers(), int64(len(data))}
	return growth, nil
}

// markSequence sets in_sequence for the answer to a GET, which keeps its age. It reports whether that was a change.
func (l *answerList) markSequence(ctx context.Context, inSequence bool) (bool, error) {
	if len(l.entries) == 0 {
		return false, nil
	}
	page, object, err := l.readAnswer(ctx, 0)
	if err != nil || page.GetInSequence() == inSequence {
		return false, err
	}
	page.InSequence = inSequence
	page.PutAt = putTimeOf(page, object).UnixMilli()
	_, err = l.writeAnswer(ctx, 0, page)
	return err == nil, err
}

func putTimeOf(page *volleyv1.StoredAnswer, object objstore.Object) time.Time {
	if page.GetPutAt() == 0 {
		return object.Changed
	}
	return time.UnixMilli(page.GetPutAt())
}

// chooseAnswer returns the position of the answer that a caller gets, or -1. A fresh job gets only its own.
func (l *answerList) chooseAnswer(caller *volleyv1.Caller, isFresh bool, judge func([]*volleyv1.Caller) claim) int {
	chosen := -1
	best := noClaim
	for position, e := range l.entries {
		if isFresh && findCallerOfJob(e.callers, caller.GetJob()) == nil {
			continue
		}
		if found := judge(e.callers); found > best {
			chosen = position
			best = found
		}
	}
	return chosen
}

// choosePlace returns the position for a new answer. It replaces one that the call has got but could not use, and in a
// fresh job one of another job.
func (l *answerList) choosePlace(caller *volleyv1.Caller, isFresh bool) int {
	place := len(l.entries)
	for position, e := range l.entries {
		inSameJob := findCallerOfJob(e.callers, caller.GetJob())
		if inSameJob != nil && inSameJob.GetCall() == caller.GetCall() {
			return position
		}
		if isFresh && inSameJob == nil {
			place = min(place, position)
		}
	}
	return place
}
