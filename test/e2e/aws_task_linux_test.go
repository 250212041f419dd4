// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/image/imagetest"
	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestAWSTasks: what the tasks of jobs with JobSpec.aws see, on the node and in an image.
func TestAWSTasks(t *testing.T) {
	t.Parallel()
	registry := imagetest.NewRegistry(t)
	app := registry.Push("app:1", imagetest.Image{
		Layers: []imagetest.Layer{
			imagetest.Programs(t, "sh", "id", "env", "tar"),
			imagetest.Tar(imagetest.File("etc/passwd", "root:x:0:0::/root:/bin/sh\napp:x:1000:1000::/root:/bin/sh\n"), imagetest.Dir("root")),
		},
		Env: []string{"PATH=/usr/bin"}, Entrypoint: []string{"env", "FROM=entrypoint"}, Cmd: []string{"sh", "-c", "echo {cmd} $FROM"}, Directory: "/not/in/the/image",
	})
	lost := imagetest.Tar(imagetest.File("lost", "layer"))
	broken := registry.Push("broken:1", imagetest.Image{Layers: []imagetest.Layer{lost}})
	registry.SetFault(imagetest.Status(http.StatusForbidden).For(lost.Digest()))

	c := newCluster(t)
	shared := imagetest.WriteDir(t, filepath.Join(c.dir, "shared"), imagetest.File("data", "mounted\n"))
	must(t, os.Chmod(shared, 0o777))
	c.startCoordinator()
	flags := []string{"--allow-mount", shared, "--cpus", "4"}
	if os.Geteuid() == 0 {
		flags = append(flags, "--task-user", "auto")
	}
	c.startWorker("w", flags...)
	ctx, cancel := context.WithTimeout(t.Context(), waittest.Patience)
	defer cancel()
	cl := c.client(ctx)
	c.vars = append(c.vars, "DB_PASSWORD=hidden")
	if _, stderr, code := c.run(nil, "aws", "set", "--env", "STORE=s3", "--secret", "DB_PASSWORD"); code != 0 {
		t.Fatal(stderr)
	}

	const uuid = `[0-9a-f-]{24}[0-9]{12}`
	const address = `/dev/shm/${AWS_BATCH_JOB_ID%#*}` // nodes on one worker share that directory
	shell := func(script string) string { return fmt.Sprintf(`command: ["sh", "-c", %q] `, script) }
	inImage := func(name, more string) string { return fmt.Sprintf(`container {image {name: %q} %s} `, name, more) }
	definition := &volleyv1.Definition{Name: "greet", Spec: &volleyv1.JobSpec{}}
	must(t, prototext.Unmarshal([]byte(inImage("host", "")+shell("echo $AWS_BATCH_JOB_ID {index} Ref::who")+"aws {}"), definition.GetSpec()))
	_, err := volleyv1.NewDefinitionServiceClient(cl.Aws().Conn()).RegisterDefinition(ctx, &volleyv1.RegisterDefinitionRequest{Definition: definition})
	must(t, err)
	if _, stderr, code := c.run(nil, "submit", "--definition", "greet", "--param", "who={me}"); code != 0 {
		t.Fatal(stderr)
	}
	c.waitFor(ctx, "1", terminal)
	if out, _, _ := c.run(nil, "logs", "1"); !regexp.MustCompile(`^` + uuid + ` \{index\} \{me\}\n$`).MatchString(out) {
		t.Errorf("volley submit --definition: %q", out)
	}

	for _, job := range []struct {
		name, spec string
		// task is appended to the job's id. want matches its output, then status reason and reason of each attempt.
		task, want string
	}{
		{
			"host", inImage("host", "") + `space {array: 2} env {name: "VOLLEY_X" value: "{x}"} aws {secret_sources {key: "PW" value: "/db/password"}}` +
				shell(`echo $AWS_BATCH_JOB_ID $AWS_BATCH_JOB_ATTEMPT $AWS_BATCH_JQ_NAME $AWS_REGION ${AWS_EXECUTION_ENV:+set} {index} {{index}} $VOLLEY_X $STORE $PW; : > file`),
			":1", uuid + `:1 1 default eu-west-1 set \{index\} \{\{index\}\} \{x\} s3 hidden\nEssential container in task exited: \n`,
		},
		{
			"ulimits", `env {name: "AWS_DEFAULT_REGION" value: "own"} aws {ulimits {name: "nofile" soft: 100 hard: 200} ulimits {name: "core" soft: -1 hard: -1}}` +
				shell(`ulimit -Sn; ulimit -Hn; echo ${AWS_REGION-unset}`),
			"", `100\n200\nunset\nEssential.*\n`,
		},
		{
			"nodes", `env {name: "WORLD_SIZE" value: "own"} multi_node {nodes: 2 main_node: 1 end: GANG_END_MAIN share_workers: true groups {count: 1 ` +
				shell(`echo $AWS_BATCH_JOB_MAIN_NODE_PRIVATE_IPV4_ADDRESS > `+address+`; exit 1`) + `} groups {first: 1 count: 1 ` +
				shell(`until [ -s `+address+` ]; do sleep 0.2; done; cat `+address+`; rm `+address+`
					echo $AWS_BATCH_JOB_ID $AWS_BATCH_JOB_NODE_INDEX $AWS_BATCH_JOB_MAIN_NODE_INDEX $AWS_BATCH_JOB_NUM_NODES $WORLD_SIZE $RANK$AWS_BATCH_JOB_MAIN_NODE_PRIVATE_IPV4_ADDRESS`) + `}}`,
			"#1", `[0-9.]+\n` + uuid + `#1 1 1 2 own\nEssential.*\n`,
		},
		{
			// Volley's own words for an exit code must not match.
			"rules", `retry {attempts: 3 rules {on_reason: "exit code*" action: RETRY_ACTION_EXIT} rules {on_status_reason: "Essential*" on_exit_code: "2" action: RETRY_ACTION_EXIT}}` +
				shell(`exit $AWS_BATCH_JOB_ATTEMPT`),
			"", `(Essential.*\n){2}`,
		},
		{
			"no-tag", inImage(app+"0", "") + `retry {attempts: 2}`,
			"", `(Task failed to start: CannotPullContainerError: .*has no tag 10 of app\n){2}`,
		},
		{"cmd", inImage(app, ""), "", `\{cmd\} entrypoint\nEssential.*\n`},
		{
			"files", inImage(app, fmt.Sprintf(`mounts {source: %q target: "/in" read_only: true}`, shared)) +
				shell(`pwd; id -u; read data < /in/data; echo $FROM $data $HOME; set -e; : > result; : > $HOME/a; : > /tmp/a`),
			"", `/not/in/the/image\n0\nentrypoint mounted /root\nEssential container in task exited: \n`,
		},
		{"user", inImage(app, `user: "app" read_only: true`) + shell(`id -u; (: > result) 2> /dev/null || echo read-only`), "", `1000\nread-only\nEssential.*\n`},
		{
			// So Metaflow unpacks its code, which has the owner that it has on the submitter's machine.
			"own-tar-options", inImage(app, "") + shell(`: > file; tar -cf code.tar --owner 501 file; TAR_OPTIONS='--warning=no-timestamp' tar -xf code.tar && echo unpacked`),
			"", `unpacked\nEssential.*\n`,
		},
		{"ulimits-in-image", inImage(app, "") + `aws {ulimits {name: "nofile" soft: 100 hard: 200}}` + shell("ulimit -n"), "", `100\nEssential.*\n`},
		{"ulimits-without-program", `command: "no-such" aws {ulimits {name: "core"}}`, "", `Task failed to start: CannotStartContainerError: command .*\n`},
		{"no-layer", inImage(broken, "") + shell("true"), "", `Task failed to start: CannotPullContainerError: unauthorized: .*\n`},
	} {
		spec := &volleyv1.JobSpec{}
		must(t, prototext.Unmarshal([]byte(job.spec), spec))
		proto.Merge(spec, &volleyv1.JobSpec{Name: job.name, Aws: &volleyv1.AwsJob{Region: "eu-west-1"}})
		submitted, err := cl.Submit(t.Context(), client.Submission{Spec: spec})
		must(t, err)
		id := submitted.GetJobId()
		if job.name == "cmd" {
			why, _, _ := c.run(nil, "why", id)
			skipWithoutImages(t, why)
		}
		c.waitFor(ctx, id, terminal)
		details, err := cl.Describe(t.Context(), false, id+job.task)
		must(t, err)
		var got strings.Builder
		for m, err := range cl.Logs(t.Context(), &volleyv1.ReadLogsRequest{JobId: id + job.task}) {
			if err == nil { // a task that has not started has no output
				got.Write(m.GetData())
			}
		}
		for _, a := range details[0].GetChild().GetAttempts() {
			fmt.Fprintf(&got, "%s: %s\n", a.GetStatusReason(), a.GetReason())
		}
		if !regexp.MustCompile(`^` + job.want + `$`).MatchString(got.String()) {
			t.Errorf("%s: got\n%swant\n%s", job.name, got.String(), job.want)
		}
	}
}
