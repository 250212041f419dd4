// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/volley-batch/volley/internal/data/objstore/s3test"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

// TestMapOverS3AgentKilled: after kill -9 of a worker, the adopted task keeps its files and what it has written
// beside them. What was fetched for nobody goes.
func TestMapOverS3AgentKilled(t *testing.T) {
	t.Parallel()
	server := s3test.Start(t)
	server.Bucket("data")
	for _, key := range []string{"a.txt", "b.txt"} {
		if _, err := server.Client().PutObject(t.Context(), &s3.PutObjectInput{Bucket: aws.String("data"), Key: &key, Body: strings.NewReader(key)}); err != nil {
			t.Fatal(err)
		}
	}
	c := newCluster(t, awaitsRestart)
	c.vars = server.Env()
	c.startCoordinator()
	c.client(t.Context())
	c.startWorker("w")
	id := c.submit(c.write("job.yaml", fmt.Sprintf(`run: |
  while read -r f; do mv "$f" "$f.out"; done < {records}
  touch %[1]s/started
  until [ -e %[1]s/gate ]; do sleep 0.2; done
  while read -r f; do cat "$f.out" || exit; done < {records}
map: {over: 's3://data/*.txt', shard: {rows: 2}}
`, c.dir)))
	waittest.Until(t, "the task runs", func() bool {
		_, err := os.Stat(filepath.Join(c.dir, "started"))
		return err == nil
	})
	c.killWorker("w")
	fetched := func() []string {
		paths, _ := filepath.Glob(filepath.Join(c.dir, "w", "work", ".fetched", "*", "*"))
		return paths
	}
	// The directory of a record that this worker will not get, and a parked file.
	dirs := fetched()
	if err := os.Mkdir(filepath.Join(filepath.Dir(dirs[0]), "000000002-0"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(dirs[0]+".parked", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	c.startWorker("w")
	waittest.Until(t, "only the task's files are left", func() bool { return len(fetched()) <= 2 })
	c.write("gate", "")
	if out, errs, code := c.run(nil, "wait", id); code != 0 {
		t.Errorf("exit %d\n%s%s", code, out, errs)
	}
	if out, errs, _ := c.run(nil, "logs", id+":0"); out != "a.txtb.txt" {
		t.Errorf("the task has read %q\n%s", out, errs)
	}
	waittest.Until(t, "no fetched file", func() bool { return len(fetched()) == 0 })
}
