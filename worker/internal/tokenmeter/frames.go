// SPDX-License-Identifier: Apache-2.0

package tokenmeter

import (
	"encoding/binary"
	"encoding/json"
)

const (
	// framesType is the content type of Bedrock's streams.
	framesType = "application/vnd.amazon.eventstream"
	// A frame has a prelude (its length, that of its headers, a checksum), headers, a payload and a checksum. In bytes.
	preludeSize  = 12
	checksumSize = 4
	maxFrameSize = 16 << 20
)

// frameReader takes the JSON documents out of a binary stream of AWS.
type frameReader struct {
	pending  []byte
	isBroken bool
}

func (f *frameReader) splitFrames(p []byte, emit func(document []byte)) {
	if f.isBroken {
		return
	}
	f.pending = append(f.pending, p...)
	for len(f.pending) >= preludeSize {
		size := int64(binary.BigEndian.Uint32(f.pending))
		start := preludeSize + int64(binary.BigEndian.Uint32(f.pending[4:]))
		f.isBroken = size > maxFrameSize || start+checksumSize > size
		if f.isBroken || int64(len(f.pending)) < size {
			return
		}
		emit(unwrapPayload(f.pending[start : size-checksumSize]))
		f.pending = f.pending[size:]
	}
}

// unwrapPayload returns the model's own event, which invoke-with-response-stream wraps in base64.
func unwrapPayload(payload []byte) []byte {
	var wrapper struct{ Bytes []byte }
	if err := json.Unmarshal(payload, &wrapper); err != nil || wrapper.Bytes == nil {
		return payload
	}
	return wrapper.Bytes
}
