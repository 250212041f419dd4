// SPDX-License-Identifier: Apache-2.0

package awsbatch_test

import (
	"net/http"
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestImportedKey(t *testing.T) {
	t.Parallel()
	h, ctx := newHarness(t), t.Context()
	const id, secret = "of-the-store", "known to the store"
	importKey := func(id, secret string) error {
		_, err := h.client.Aws().ImportKey(ctx, &volleyv1.AwsKey{Id: id, User: "ann", Role: "viewer"}, secret)
		return err
	}
	if err := importKey(id, secret); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ id, secret, want string }{
		{id, "somebody takes it over", "known already"},
		{"other", "short", "16 to 256"},
		{"a/b", secret, "key.id"},
	} {
		if err := importKey(tt.id, tt.secret); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("import %s: got %v, want %q", tt.id, err, tt.want)
		}
	}
	if _, err := newSDKWithKey(h, id, secret).batch.DescribeJobQueues(ctx, nil); err != nil {
		t.Error(err)
	}
	_, err := newSDKWithKey(h, id, "somebody takes it over").batch.DescribeJobQueues(ctx, nil)
	wantAPIError(t, err, http.StatusForbidden, "InvalidSignatureException", "signature")
	if keys, err := h.client.Aws().Keys(ctx); err != nil || len(keys) != 1 || keys[0].GetSealedSecret() != nil {
		t.Errorf("keys: %v, %v", keys, err)
	}
	if err := h.client.Aws().RevokeKey(ctx, id); err != nil {
		t.Fatal(err)
	}
	_, err = newSDKWithKey(h, id, secret).batch.DescribeJobQueues(ctx, nil)
	wantAPIError(t, err, http.StatusForbidden, "UnrecognizedClientException", "revoked")
}
