// SPDX-License-Identifier: Apache-2.0

package checkpoints

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/data/objstore/s3store"
	"github.com/volley-batch/volley/internal/data/objstore/s3test"
	"github.com/volley-batch/volley/worker/checkpoint"
)

// contestant copies directories with a program.
type contestant struct {
	name    string
	program string
	// upload and restore are the arguments, for a bucket and a directory.
	upload, restore func(bucket, dir string) []string
}

// contestants are Volley, and those of the others that were asked for.
func contestants(tb testing.TB) []contestant {
	tb.Helper()
	self, err := os.Executable()
	if err != nil {
		tb.Fatal(err)
	}
	all := []contestant{{
		"volley", self,
		func(bucket, dir string) []string { return []string{asCopy, "upload", bucket, dir} },
		func(bucket, dir string) []string { return []string{asCopy, "restore", bucket, dir} },
	}}
	if *s5cmd != "" {
		cp := func(bucket string, args ...string) []string {
			return append([]string{"--endpoint-url", config(bucket).Endpoint, "--log", "error", "cp"}, args...)
		}
		all = append(all, contestant{
			"s5cmd", *s5cmd,
			func(bucket, dir string) []string { return cp(bucket, dir+"/", "s3://"+config(bucket).Bucket+"/") },
			func(bucket, dir string) []string { return cp(bucket, "s3://"+config(bucket).Bucket+"/*", dir+"/") },
		})
	}
	if *rclone != "" {
		// More transfers than its four are faster here; it need not look for the bucket.
		cp := func(bucket, from, to string) []string {
			remote := ":s3,provider=Other,env_auth=true,no_check_bucket=true,region=us-east-1,endpoint=\"" + config(bucket).Endpoint + "\":" + config(bucket).Bucket
			return []string{"copy", "--transfers", "16", strings.ReplaceAll(from, "REMOTE", remote), strings.ReplaceAll(to, "REMOTE", remote)}
		}
		all = append(all, contestant{
			"rclone", *rclone,
			func(bucket, dir string) []string { return cp(bucket, dir, "REMOTE") },
			func(bucket, dir string) []string { return cp(bucket, "REMOTE", dir) },
		})
	}
	return all
}

func config(bucket string) s3store.Config {
	c, err := s3store.ParseURL(bucket)
	if err != nil {
		panic(err) // s3test has made it
	}
	return c
}

// cost is what one copy has taken.
type cost struct {
	Seconds    float64 `json:"seconds"`
	CPUSeconds float64 `json:"cpuSeconds"` // of the program, without the server
}

func (c contestant) run(tb testing.TB, args []string) cost {
	tb.Helper()
	flushPageCache()
	cmd := exec.CommandContext(tb.Context(), c.program, args...)
	// What else there may be of them is for other servers.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "AWS_") || strings.HasPrefix(v, "RCLONE_") })
	cmd.Env = append(cmd.Env, "AWS_ACCESS_KEY_ID="+s3test.AccessKey, "AWS_SECRET_ACCESS_KEY="+s3test.SecretKey,
		"AWS_REGION=us-east-1", "RCLONE_CONFIG=")
	begin := time.Now()
	out, err := cmd.CombinedOutput()
	took := time.Since(begin)
	if err != nil {
		tb.Fatalf("%s %s: %v\n%s", c.name, args, err, out)
	}
	return cost{took.Seconds(), (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds()}
}

// asCopy makes the test's program copy a directory as a worker would: with a bucket and a
// directory after it.
const asCopy = "as-copy"

func copyAs(what, bucket, dir string) error {
	ctx := context.Background()
	store, err := s3store.Open(ctx, config(bucket))
	if err != nil {
		return err
	}
	line, err := checkpoint.NewRepo(store).Open(ctx, "bench/1/0", checkpoint.Attempt{Lease: 1})
	if err != nil {
		return err
	}
	if what == "restore" {
		_, err = line.Restore(ctx, dir)
		return err
	}
	c, err := line.Commit(ctx, dir, nil)
	if err == nil && c.GetNumber() != 1 {
		err = fmt.Errorf("checkpoint %d is there already", c.GetNumber())
	}
	return err
}
