// SPDX-License-Identifier: Apache-2.0

package awsid

import (
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"
)

const (
	prefixLength = len("00000000-0000-4000-8000-")
	uuidLength   = prefixLength + 12
)

// JobPrefix returns what the UUIDs of a cluster's jobs begin with.
func JobPrefix(clusterID string) string {
	h := sha256.Sum256([]byte("volley job id " + clusterID))
	// Version 4 and variant 1, for clients that check them.
	h[6], h[8] = h[6]&0x0f|0x40, h[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-", h[:4], h[4:6], h[6:8], h[8:10])
}

// JobID turns Volley's id of a job or task ("17", "17:3", "17#1") into that of AWS Batch.
func JobID(prefix, id string) string {
	job, _ := SplitID(id)
	return prefix + "000000000000"[min(len(job), 12):] + id
}

// SplitID splits an id such as "17:3" or "17#1" before the separator. task is empty if there is none.
func SplitID(id string) (job, task string) {
	for i := range len(id) { // strings.IndexAny takes several times as long
		if id[i] == ':' || id[i] == '#' {
			return id[:i], id[i:]
		}
	}
	return id, ""
}

// LooksLikeJobID reports whether id is a UUID, or that of a task, of any cluster or of AWS.
func LooksLikeJobID(id string) bool {
	if len(id) < uuidLength {
		return false
	}
	for i, c := range id[:uuidLength] {
		if isDash := i == 8 || i == 13 || i == 18 || i == 23; isDash != (c == '-') || !strings.ContainsRune("-0123456789abcdefABCDEF", c) {
			return false
		}
	}
	return isTaskSuffix(id[uuidLength:])
}

// isTaskSuffix reports whether text is empty, or like ":3" or "#1".
func isTaskSuffix(text string) bool {
	if text == "" {
		return true
	}
	_, err := strconv.ParseUint(text[1:], 10, 64)
	return err == nil && (text[0] == ':' || text[0] == '#')
}

// ParseJobID is the reverse of JobID. It returns false for the id of another cluster, and for any other text.
func ParseJobID(prefix, id string) (string, bool) {
	if len(id) < uuidLength || id[:prefixLength] != prefix && !strings.EqualFold(id[:prefixLength], prefix) {
		return "", false
	}
	job := strings.TrimLeft(id[prefixLength:uuidLength], "0")
	if _, err := strconv.ParseUint(job, 10, 64); err != nil || !isTaskSuffix(id[uuidLength:]) {
		return "", false
	}
	return id[uuidLength-len(job):], true
}
