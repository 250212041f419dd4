// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/volley-batch/volley/internal/data/objstore/s3test"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

// losesItsPart crashes on the last object while the first is in its open part, so that one is fetched again.
const losesItsPart = `run: |
  #!/usr/bin/env python3
  import json, os, socket
  s, ids = socket.socket(socket.AF_UNIX), []
  s.connect(os.environ["VOLLEY_SOCKET"])
  say = lambda **line: s.sendall(json.dumps(line).encode() + b"\n")
  say(next=1)
  for line in map(json.loads, s.makefile("rb")):
      if "end" in line:
          break
      if "flush" in line:
          say(part={"records": ids, "rows": [0] * (len(ids) // 2)})
          ids = []
          continue
      assert b"sub" not in open(line["records"][0]["path"], "rb").read(), "bad object"
      ids += [line["first"], 1]
      say(computed=ids[-2:], next=1)
map: {over: 's3://data/in/**', serve: true, shard: {rows: 3}, onError: skip, credentials: submitter}
results: {to: 's3://data/table', writer: tasks}
`

// TestMapOverS3: a worker whose own credentials are wrong reads objects with the submitter's, which no task
// sees. An object that has vanished since the submit costs only itself, and no file stays.
func TestMapOverS3(t *testing.T) {
	t.Parallel()
	server := s3test.Start(t)
	bucket, api := aws.String("data"), server.Client()
	server.Bucket(*bucket)
	for _, key := range []string{"in/a 1.txt", "in/gone.txt", "in/sub/猫.txt"} {
		if _, err := api.PutObject(t.Context(), &s3.PutObjectInput{Bucket: bucket, Key: &key, Body: strings.NewReader("text of " + key)}); err != nil {
			t.Fatal(err)
		}
	}
	c := newCluster(t)
	wrong := append(server.Env(), "AWS_SECRET_ACCESS_KEY=wrong")
	c.vars = wrong
	c.startCoordinator()
	c.client(t.Context())

	const report = `printf '{"path": "%s", "text": "%s", "name": "%s", "leaks": %s}\n' "$f" "$(cat "$f")" "$(basename "$f")" "$(env | grep -c 'secret for tests')"`
	const cold = "run: |\n  while read -r f; do " + report + "; done < {records} > results.jsonl\n"
	jobs := map[string]string{
		"cold": cold + "map: {over: 's3://data/in/**', shard: {rows: 3}, onError: skip, credentials: submitter}\n",
		"warm": "run: |\n  while read -r line; do f=$(echo \"$line\" | cut -d'\"' -f4); " + report + "; done\n" +
			"map: {over: 's3://data/in/**', serve: lines, onError: skip, credentials: submitter}\n",
		"parts":  losesItsPart,
		"denied": cold + "map: {over: 's3://data/in/**', shard: {rows: 3}}\n",
	}
	c.vars = server.Env()
	for name, text := range jobs {
		if out, errs, code := c.run(nil, "submit", c.write(name+".yaml", "name: "+name+"\n"+text)); code != 0 {
			t.Fatalf("exit %d\n%s%s", code, out, errs)
		}
	}
	if _, err := api.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: bucket, Key: aws.String("in/gone.txt")}); err != nil {
		t.Fatal(err)
	}
	c.vars = wrong
	c.startWorker("w")

	for _, name := range []string{"cold", "warm"} {
		if out, errs, code := c.run(nil, "wait", name); code != 0 {
			t.Errorf("%s: exit %d\n%s%s", name, code, out, errs)
		}
		out, errs, _ := c.run(nil, "results", name, "-o", "csv")
		for _, want := range []string{
			"0,s3://data/in/a 1.txt,in/a 1.txt,a 1,text of in/a 1.txt,a 1.txt,0,",
			"2,s3://data/in/sub/猫.txt,in/sub/猫.txt,猫,text of in/sub/猫.txt,猫.txt,0,",
		} {
			if !strings.Contains(out, want) {
				t.Errorf("%s: no %q in\n%s%s", name, want, out, errs)
			}
		}
		out, errs, _ = c.run(nil, "results", name, "--failed", "-o", "csv")
		if !strings.Contains(out, "in/gone.txt,gone,FAILED,the object was deleted after the job was submitted") {
			t.Errorf("%s has as failed\n%s%s", name, out, errs)
		}
	}
	if out, errs, code := c.run(nil, "wait", "parts"); code != 0 {
		t.Errorf("parts: exit %d\n%s%s", code, out, errs)
	}
	if out, errs, _ := c.run(nil, "results", "parts", "--failed", "-o", "csv"); !strings.Contains(out, "bad object") || strings.Contains(out, "a 1.txt") {
		t.Errorf("parts has as failed\n%s%s", out, errs)
	}
	c.run(nil, "wait", "denied")
	if out, errs, _ := c.run(nil, "show", "denied:0"); !strings.Contains(out, "SignatureDoesNotMatch") || !strings.Contains(out, "credentials: submitter") {
		t.Errorf("the task without credentials:\n%s%s", out, errs)
	}
	waittest.Until(t, "no fetched file", func() bool {
		left, _ := filepath.Glob(filepath.Join(c.dir, "w", "work", ".fetched", "*", "*"))
		return len(left) == 0
	})
}
