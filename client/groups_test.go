// SPDX-License-Identifier: Apache-2.0

package client

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestGroupsNeedNewCoordinator(t *testing.T) {
	t.Parallel()
	f := &fake{}
	addr, _ := serve(t, f)
	c := dial(t, addr)
	_, inGroup := c.Submit(t.Context(), Submission{Spec: &volleyv1.JobSpec{Group: "vision"}})
	_, shared := c.Submit(t.Context(), Submission{Spec: &volleyv1.JobSpec{Shared: true}})
	_, token := c.CreateToken(t.Context(), &volleyv1.CreateTokenRequest{Role: "submitter", Groups: []string{"vision"}})
	for _, err := range []error{inGroup, shared, token} {
		if Kind(err) != Refused || !strings.Contains(err.Error(), "too old") {
			t.Errorf("%v", err)
		}
	}
	if len(f.keys) > 0 {
		t.Errorf("%d jobs were submitted", len(f.keys))
	}
}

func TestSubmitUploadsAgain(t *testing.T) {
	t.Parallel()
	f := &fake{submit: func(int) error {
		return status.Error(codes.FailedPrecondition, "inputs[0] a: its content 00 was not stored: call PutBlob first")
	}}
	addr, _ := serve(t, f)
	_, err := dial(t, addr).Submit(t.Context(), Submission{Spec: &volleyv1.JobSpec{}})
	if Kind(err) != Refused || len(f.keys) != 2 || f.keys[0] != f.keys[1] {
		t.Errorf("want two tries with one key: %q, %v", f.keys, err)
	}
}
