// SPDX-License-Identifier: Apache-2.0

package client

import (
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestDefinitionsWithOlderCoordinator(t *testing.T) {
	t.Parallel()
	c, ctx := New(olderCoordinator{}), t.Context()
	_, register := c.RegisterDefinition(ctx, &volleyv1.Definition{}, nil, nil)
	_, get := c.Definition(ctx, "d")
	_, tag := c.ChangeTags(ctx, &volleyv1.ChangeTagsRequest{})
	for i, err := range []error{register, get, tag, c.DeregisterDefinition(ctx, "d:1")} {
		if Kind(err) != Refused || !strings.Contains(err.Error(), "too old for definitions and tags") {
			t.Errorf("call %d: %v", i, err)
		}
	}
}
