// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"sync"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/aws/awsid"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// awsView is what every request to the AWS Batch endpoint needs of the state. It is never written to.
type awsView struct {
	settings *volleyv1.AwsSettings // see presentAwsSettings
	// taskSecrets are those of the settings, sealed.
	taskSecrets []*volleyv1.Secret
	jobPrefix   string
	keys        map[string]*volleyv1.AwsKey
}

// AwsCache spares requests to the AWS Batch endpoint a wait for the engine. It is filled on the leader only, and
// dropped before a change is acknowledged, so it is never behind.
type AwsCache struct {
	engine Engine

	mu   sync.Mutex
	view *awsView // nil: it has to be read
	// drops counts the calls of drop, so that a view that was read before one is not kept.
	drops uint64
}

func (c *AwsCache) get(ctx context.Context) (*awsView, error) {
	c.mu.Lock()
	v, drops := c.view, c.drops
	c.mu.Unlock()
	if v != nil {
		return v, nil
	}
	v = &awsView{keys: map[string]*volleyv1.AwsKey{}}
	if err := c.engine.View(ctx, func(st *state.State) {
		v.settings, v.jobPrefix = presentAwsSettings(st.Aws().Settings()), awsid.JobPrefix(st.ClusterID())
		v.taskSecrets = st.Aws().Settings().GetTaskSecrets()
		for _, k := range st.Aws().Keys() {
			v.keys[k.GetId()] = k
		}
	}); err != nil {
		return nil, request.ToStatus(err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.drops == drops {
		c.view = v
	}
	return v, nil
}

// Key returns an access key, which may have ended and must not be written to; nil if there is none.
func (c *AwsCache) Key(ctx context.Context, id string) (*volleyv1.AwsKey, error) {
	v, err := c.get(ctx)
	if err != nil {
		return nil, err
	}
	return v.keys[id], nil
}

func (c *AwsCache) release(effects []state.Effect) {
	for _, e := range effects {
		if _, ok := e.(state.AwsEffect); ok {
			c.drop()
		}
	}
}

func (c *AwsCache) drop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.view = nil
	c.drops++
}
