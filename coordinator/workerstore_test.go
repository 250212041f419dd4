// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/data/objstore/rpcstore"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestWorkerStoreIsLimitedAndCollected(t *testing.T) {
	t.Parallel()
	s, ctx := start(t, Config{}), limit(t)
	info, err := volleyv1.NewClusterServiceClient(s.Conn()).GetServerInfo(ctx, &volleyv1.GetServerInfoRequest{})
	if err != nil {
		t.Fatal(err)
	}
	store := &rpcstore.Client{AwaitConn: func(context.Context) (grpc.ClientConnInterface, error) { return s.Conn(), nil }}
	putObject := func(key string) error {
		_, err := store.Put(ctx, key, strings.NewReader("x"), objstore.Condition{})
		return err
	}
	for _, key := range []string{"files/a", "output/other/a", "lines/other/1/0/head", "notes.txt", "blocks/../files/a"} {
		if putObject(key) == nil || store.Delete(ctx, "blocks/a", key) == nil {
			t.Errorf("a worker may change %s", key)
		}
	}
	futureLog := "output/" + info.GetClusterId() + "/node/00000000000000000001.00000001.7-7"
	block := "blocks/00/" + strings.Repeat("0", 64)
	dir, past := filepath.Join(s.cfg.DataDir, "objects"), time.Now().Add(-48*time.Hour)
	if err := errors.Join(putObject(futureLog), putObject(block), os.Chtimes(filepath.Join(dir, block), past, past), os.Chtimes(dir+".collected", past, past), s.Collect(ctx)); err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{futureLog, "condemned"} {
		if _, err := os.Stat(filepath.Join(dir, key)); err != nil {
			t.Error(err)
		}
	}
}
