// SPDX-License-Identifier: Apache-2.0

package client

import (
	"bytes"
	"context"
	"crypto/sha256"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/internal/data/blobstream"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// packTaker is a coordinator that lacks every blob, and notes the sizes of the blobs of each call.
type packTaker struct {
	volleyv1.BlobServiceClient
	calls [][]int
}

func (*packTaker) FindMissingBlobs(_ context.Context, r *volleyv1.FindMissingBlobsRequest, _ ...grpc.CallOption) (*volleyv1.FindMissingBlobsResponse, error) {
	return &volleyv1.FindMissingBlobsResponse{Digests: r.GetDigests()}, nil
}

func (p *packTaker) PutBlob(context.Context, ...grpc.CallOption) (volleyv1.BlobService_PutBlobClient, error) {
	return &collectedStream[volleyv1.PutBlobRequest, volleyv1.PutBlobResponse]{take: func(data *bytes.Buffer) error {
		p.calls = append(p.calls, []int{data.Len()})
		return nil
	}}, nil
}

func (p *packTaker) PutBlobs(context.Context, ...grpc.CallOption) (volleyv1.BlobService_PutBlobsClient, error) {
	return &collectedStream[volleyv1.PutBlobsRequest, volleyv1.PutBlobsResponse]{take: func(data *bytes.Buffer) error {
		var sizes []int
		err := blobstream.Read(data, func(digest []byte, size int64) error {
			sizes = append(sizes, int(size))
			if sha256.Sum256(data.Next(int(size))) != [sha256.Size]byte(digest) {
				return status.Error(codes.InvalidArgument, "the digest does not match")
			}
			return nil
		})
		p.calls = append(p.calls, sizes)
		return err
	}}, nil
}

// collectedStream gives the data of all its messages to take.
type collectedStream[Request, Response any] struct {
	grpc.ClientStream
	data bytes.Buffer
	take func(*bytes.Buffer) error
}

func (s *collectedStream[Request, Response]) Send(m *Request) error {
	_, err := s.data.Write(any(m).(interface{ GetData() []byte }).GetData())
	return err
}

func (s *collectedStream[Request, Response]) CloseAndRecv() (*Response, error) {
	return new(Response), s.take(&s.data)
}

func TestSmallFilesTravelInOnePack(t *testing.T) {
	t.Parallel()
	const most = blobstream.MaxPackedBytes
	dir := t.TempDir()
	s := Submission{Spec: &volleyv1.JobSpec{}}
	for _, file := range []struct {
		name             string
		size, statedSize int
	}{{"one", 1, 1}, {"large", most + 1, most + 1}, {"empty", 0, 0}, {"equal", 1, 1}, {"no-size", most + 2, 0}, {"largest", most, most}} {
		path := filepath.Join(dir, file.name)
		content := make([]byte, file.size)
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		digest := sha256.Sum256(content)
		s.Spec.Inputs = append(s.Spec.Inputs, &volleyv1.Input{Path: file.name, Digest: digest[:], Size: int64(file.statedSize)})
		s.Files = append(s.Files, path)
	}
	taker := &packTaker{}
	c := &Client{blobs: taker}
	err := c.UploadFiles(t.Context(), s)
	if want := [][]int{{1, 0, most}, {most + 1}, {most + 2}}; err != nil || !cmp.Equal(taker.calls, want) {
		t.Errorf("sent %v, want %v: %v", taker.calls, want, err)
	}

	changed := filepath.Join(dir, "empty")
	if err := os.WriteFile(changed, []byte("no longer"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := c.UploadFiles(t.Context(), s); Kind(err) != Refused || !strings.Contains(err.Error(), changed+": the file changed") {
		t.Errorf("a changed file: %v", err)
	}
	if err := os.Remove(changed); err != nil {
		t.Fatal(err)
	}
	if err := c.UploadFiles(t.Context(), s); Kind(err) != Invalid || !strings.Contains(err.Error(), changed) {
		t.Errorf("a deleted file: %v", err)
	}
}
