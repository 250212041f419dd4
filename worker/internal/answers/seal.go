// SPDX-License-Identifier: Apache-2.0

package answers

import (
	"crypto/aes"
	"crypto/cipher"

	"github.com/klauspost/compress/s2"
	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newCipher(request Digest) (cipher.AEAD, error) {
	block, err := aes.NewCipher(request[:])
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

func sealAnswer(answer *volleyv1.Answer, request Digest) ([]byte, error) {
	aead, err := newCipher(request)
	if err != nil {
		return nil, err
	}
	plain, err := proto.Marshal(answer)
	if err != nil {
		return nil, err
	}
	return aead.Seal(nil, nil, s2.EncodeBetter(nil, plain), nil), nil
}

func unsealAnswer(sealed []byte, request Digest) (*volleyv1.Answer, error) {
	aead, err := newCipher(request)
	if err != nil {
		return nil, err
	}
	compressed, err := aead.Open(nil, nil, sealed, nil)
	if err != nil {
		return nil, err
	}
	plain, err := s2.Decode(nil, compressed)
	if err != nil {
		return nil, err
	}
	answer := &volleyv1.Answer{}
	return answer, proto.Unmarshal(plain, answer)
}
