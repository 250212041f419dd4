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
	digits := len(id)
	if i := strings.IndexAny(id, ":#"); i >= 0 {
		digits = i
	}
	return prefix + "000000000000"[min(digits, 12):] + id
}

// ParseJobID is the reverse of JobID. It returns false for the id of another cluster, and for any other text.
func ParseJobID(prefix, id string) (string, bool) {
	if len(id) < uuidLength || !strings.EqualFold(id[:prefixLength], prefix) {
		return "", false
	}
	job, err := strconv.ParseUint(id[prefixLength:uuidLength], 10, 64)
	if err != nil || job == 0 {
		return "", false
	}
	if task := id[uuidLength:]; task != "" {
		if _, err := strconv.ParseUint(task[1:], 10, 64); err != nil || task[0] != ':' && task[0] != '#' {
			return "", false
		}
	}
	return strings.TrimLeft(id[prefixLength:], "0"), true
}
