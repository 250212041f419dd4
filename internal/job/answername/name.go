// SPDX-License-Identifier: Apache-2.0

package answername

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
)

const (
	requestBytes = 6
	contentBytes = 4
)

// Of returns the name of an answer. request is AnswerKey.request.
func Of(request, sealed []byte) string {
	content := sha256.Sum256(sealed)
	return fmt.Sprintf("%x%x", request[:requestBytes], content[:contentBytes])
}

// Parse returns the beginning of the AnswerKey.request in a name.
func Parse(name string) (requestStart []byte, err error) {
	raw, err := hex.DecodeString(name)
	if err != nil || len(raw) != requestBytes+contentBytes || hex.EncodeToString(raw) != name {
		return nil, fmt.Errorf("want the %d characters by which a failure names it, as in 3fa9c01b22de5b7a90c4", 2*(requestBytes+contentBytes))
	}
	return raw[:requestBytes], nil
}
