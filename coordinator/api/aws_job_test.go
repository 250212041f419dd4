// SPDX-License-Identifier: Apache-2.0

package api

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/internal/cluster/secret"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// awsSpec parses a job in protobuf's text format, and makes it one of AWS Batch.
func awsSpec(t *testing.T, text string) *volleyv1.JobSpec {
	t.Helper()
	spec := &volleyv1.JobSpec{}
	if err := prototext.Unmarshal([]byte(text), spec); err != nil {
		t.Fatal(err)
	}
	proto.Merge(spec, &volleyv1.JobSpec{Name: "a", Aws: &volleyv1.AwsJob{}})
	return spec
}

func TestSubmitAwsJob(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	submitted := func(text string) *volleyv1.JobSpec { return c.describe(c.submit(awsSpec(t, text))).GetSpec() }

	spec := submitted(`command: ["echo", "{nothing}"] env {name: "VOLLEY_MINE" value: "{x}"} aws {id_prefix: "forged"}
		container {image {name: "host"} mounts {source: "/opt/aws" target: "/opt/aws" read_only: true}}`)
	if prefix := spec.GetAws().GetIdPrefix(); spec.GetContainer() != nil || len(prefix) != 24 || spec.GetCommand()[1] != "{nothing}" {
		t.Errorf("a job of the host: %v", spec)
	}

	// The name of a loaded image is never looked up, and the registry in it would refuse the connection.
	sum := sha256.Sum256([]byte("layer"))
	loaded := specWithImage("layer").GetContainer().GetImage()
	loaded.Name, loaded.Variants[0].Cmd = "localhost:1/app:1", []string{"serve"}
	if err := c.put(sum[:], []byte("layer")); err != nil {
		t.Fatal(err)
	}
	if _, err := volleyv1.NewImageServiceClient(c.Conn).LoadImage(c.Ctx, &volleyv1.LoadImageRequest{Image: loaded}); err != nil {
		t.Fatal(err)
	}
	spec = submitted(`container {image {name: "localhost:1/app:1"}}`)
	if spec.GetContainer().GetImage().GetDigest() != loaded.GetDigest() || fmt.Sprint(spec.GetCommand()) != "[serve]" {
		t.Errorf("a job of a loaded image: %v", spec)
	}

	for text, want := range map[string]string{
		`container {image {name: "host"}}`:                                            "CannotStartContainerError: no command",
		`container {image {name: "localhost:1/app:1"}} aws {platform: "linux/arm64"}`: "CannotPullContainerError: cpuArchitecture asks for linux/arm64",
		`container {image {name: "/etc"}}`:                                            "CannotPullContainerError: on the coordinator: \"/etc\" is a file or directory",
		`command: "a" container {image {name: "No Name"}}`:                            "CannotPullContainerError",
		`command: "a" aws {secret_sources {key: "A" value: "/db/x"}}`:                 "`volley aws set --value-from DB_X`",
	} {
		if spec := submitted(text); !strings.Contains(spec.GetAws().GetStartError(), want) || spec.GetContainer() != nil {
			t.Errorf("%s: got %v, want the start error %q", text, spec, want)
		}
	}

	for text, want := range map[string]string{
		`command: "a" container {image {name: "host"} mounts {source: "/a" target: "/b"}}`: "cannot have /a mounted at /b",
		`command: "a" container {image {name: "host"} user: "nobody"}`:                     `the user "nobody"`,
		`command: "a" container {image {name: "host"} read_only: true}`:                    "readonlyRootFilesystem",
		`command: "a" container {}`:                                                   "container.image.name",
		`command: "a" aws {region: "a\nb"}`:                                           "aws.region",
		`command: "a" aws {ulimits {name: "files"}}`:                                  "not one of core",
		`command: "a" aws {ulimits {name: "nofile" soft: -1 hard: 8}}`:                "the soft limit -1",
		`command: "a" aws {secret_sources {key: "VOLLEY_REGISTRY_LOGIN" value: "a"}}`: "set by volley itself",
		`command: "a" env {name: "VOLLEY_A=B"}`:                                       "not the name of",
		`run: "a"`:                                                                    "excludes run",
	} {
		_, err := c.SubmitJob(c.Ctx, &volleyv1.SubmitJobRequest{Spec: awsSpec(t, text)})
		wantStatus(t, err, codes.InvalidArgument, want)
	}
}

func TestApplyImageConfiguration(t *testing.T) {
	t.Parallel()
	const groups = `multi_node {nodes: 2 groups {count: 1 command: "x"} groups {first: 1 count: 1}}`
	for _, c := range []struct{ job, image, want string }{
		{`command: "x"`, `entrypoint: "e" cmd: "c"`, `root / [e] [x]`},
		{``, `entrypoint: "e" cmd: "c" user: "app:staff" directory: "app/"`, `app /app [e] [c]`},
		{``, `entrypoint: ["e", "f"] user: "1:2"`, `1:2 / [] [e f]`},
		{`command: ["", "y"]`, `entrypoint: "e"`, `root / [] [e  y]`},
		{`command: "x" container {user: "7"}`, `entrypoint: "" user: "app"`, `7 / [] [x]`},
		{groups, `entrypoint: "e" cmd: "c"`, `root / [e] [x] [c]`},
		{groups, `entrypoint: "e"`, `root / [] [e x] [e]`},
	} {
		spec := awsSpec(t, c.job)
		proto.Merge(spec, awsSpec(t, `container {image {variants {platform: "linux/other" cmd: "differs"} variants {platform: "linux/`+runtime.GOARCH+`" `+c.image+`}}}`))
		applyImageConfiguration(spec)
		container := spec.GetContainer()
		got := fmt.Sprint(container.GetUser(), " ", container.GetDirectory(), " ", container.GetEntrypoint())
		for _, command := range commandsOf(spec) {
			got += fmt.Sprint(" ", *command)
		}
		if got != c.want || len(container.GetImage().GetVariants()) != 1 {
			t.Errorf("%s in %s: got %q in %v, want %q", c.job, c.image, got, container.GetImage(), c.want)
		}
	}
}

func TestAddTaskVariables(t *testing.T) {
	t.Parallel()
	keeper := secret.WithKey(bytes.Repeat([]byte{1}, 32))
	view := &awsView{settings: &volleyv1.AwsSettings{TaskEnv: awsSpec(t, `env {name: "URL" value: "default"} env {name: "OWN" value: "default"} env {name: "PW" value: "default"}`).GetEnv()}}
	for _, name := range []string{"/PROD_DB", "/NOT_NAMED", "FOR_ALL", "KEY", "OF_GROUP"} {
		sealed, err := keeper.Seal(name, "hidden")
		if err != nil {
			t.Fatal(err)
		}
		view.taskSecrets = append(view.taskSecrets, &volleyv1.Secret{Name: name, Sealed: sealed})
	}
	const own = `env {name: "OWN" value: "job"} env {name: "KEY" value: "job"} multi_node {groups {env {name: "OF_GROUP"}}}`
	spec := awsSpec(t, own+`aws {secret_sources {key: "PW" value: "/prod/db"}}`)
	want := awsSpec(t, own+`env {name: "URL" value: "default"} secrets {name: "PW" value: "hidden"} secrets {name: "FOR_ALL" value: "hidden"}`)
	if err := addTaskVariables(spec, view, keeper); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, spec, protocmp.Transform()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestSecretValue(t *testing.T) {
	t.Parallel()
	const object, arn = `{"user": "me", "port": 5432}`, "arn:aws:secretsmanager:eu-west-1:123456789012:secret:"
	stored := []*volleyv1.Secret{{Name: "PROD_DB", Value: object}, {Name: "prod_db", Value: "lower"}}
	for valueFrom, want := range map[string]string{
		"prod_db": "lower", "/prod/db": object, "arn:aws:ssm:eu-west-1:123456789012:parameter/prod/db": object,
		arn + "prod/db": object, arn + "prod/db-AbCd12": object, arn + "prod/db-AbCd12:user::": "me", arn + "prod/db:port::": "5432",
		arn + "prod/db:other::": `the secret PROD_DB is not a JSON object with the key "other"`,
		arn + "test/db-AbCd12":  "Volley has no secret for its valueFrom: store one with `volley aws set --value-from TEST_DB`",
	} {
		got, err := secretValue(stored, valueFrom)
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", valueFrom, got, want)
		}
	}
}
