// SPDX-License-Identifier: Apache-2.0

package client

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"io"

	"github.com/volley-batch/volley/internal/data/blobstream"
	"github.com/volley-batch/volley/internal/data/chunkstream"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// packBytes is the content after which another pack begins. A pack that is interrupted is sent again as a whole.
const packBytes = 64 << 20

// upload is content that the coordinator may lack, and how to send it.
type upload struct {
	digest []byte
	// send sends it alone.
	send func() error

	// openSmall is nil unless it may travel in a pack. name is for errors, and size is what the caller expects.
	openSmall func() (io.ReadCloser, error)
	name      string
	size      int64
}

// changedError is for content that no longer has its digest.
func changedError(op string) error {
	return &Error{Kind: Refused, Op: op, Msg: "the file changed while the job was prepared: submit again"}
}

func splitIntoPacks(uploads []*upload) (packs [][]*upload, single []*upload) {
	filled := int64(packBytes)
	for _, u := range uploads {
		if u.openSmall == nil {
			single = append(single, u)
			continue
		}
		if filled >= packBytes {
			packs = append(packs, nil)
			filled = 0
		}
		packs[len(packs)-1] = append(packs[len(packs)-1], u)
		filled += u.size
	}
	return packs, single
}

// sendPack makes one call of PutBlobs, and returns the uploads that turn out to be too large for it. It hashes nothing,
// since the coordinator does.
func sendPack(ctx context.Context, blobs volleyv1.BlobServiceClient, pack []*upload) (tooLarge []*upload, _ error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // aborts the stream on an early return
	s, err := blobs.PutBlobs(ctx)
	if err != nil {
		return nil, err
	}
	// It keeps the first error of Send, whose cause CloseAndRecv reports.
	out := bufio.NewWriterSize(chunkstream.Writer{Send: func(data []byte) error { return s.Send(&volleyv1.PutBlobsRequest{Data: data}) }}, blobChunk)
	var content bytes.Buffer
	for _, u := range pack {
		isSmall, err := readSmall(u, &content)
		if err != nil {
			return nil, &Error{Kind: Invalid, Op: "store file " + u.name, Msg: err.Error(), Err: err}
		}
		if !isSmall {
			tooLarge = append(tooLarge, u)
			continue
		}
		_ = blobstream.WriteHeader(out, u.digest, int64(content.Len()))
		if _, err := out.Write(content.Bytes()); err != nil {
			break
		}
	}
	_ = blobstream.WriteEnd(out)
	_ = out.Flush()
	_, err = s.CloseAndRecv()
	return tooLarge, err
}

// readSmall replaces content with that of an upload, unless it is too large for a pack.
func readSmall(u *upload, content *bytes.Buffer) (isSmall bool, _ error) {
	r, err := u.openSmall()
	if err != nil {
		return false, err
	}
	defer r.Close()
	content.Reset()
	size, err := content.ReadFrom(io.LimitReader(r, blobstream.MaxPackedBytes+1))
	return size <= blobstream.MaxPackedBytes, err
}

// findChanged returns the first upload of a pack that does not have its digest, or nil.
func findChanged(pack []*upload) *upload {
	for _, u := range pack {
		if hasChanged(u.digest, u.openSmall) {
			return u
		}
	}
	return nil
}

// hasChanged reads content again, and reports whether it is gone or has another digest.
func hasChanged(digest []byte, open func() (io.ReadCloser, error)) bool {
	content, err := open()
	if err != nil {
		return true
	}
	defer content.Close()
	sum := sha256.New()
	_, err = io.Copy(sum, content)
	return err != nil || !bytes.Equal(sum.Sum(nil), digest)
}
