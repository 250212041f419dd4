// SPDX-License-Identifier: Apache-2.0

package bench

import (
	"context"
	"fmt"
	"path/filepath"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/metadata"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/coordinator"
	"github.com/volley-batch/volley/internal/cluster/audit"
	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/sys/usage"
	"github.com/volley-batch/volley/internal/testing/benchtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// separateJob is the n-th job of a pipeline that submits one for each sample, as on AWS Batch. Its
// name, two arguments and one variable are its own.
func separateJob(n int) *volleyv1.JobSpec {
	sample := fmt.Sprintf("sample-%07d", n)
	return &volleyv1.JobSpec{
		Name:    "align-" + sample,
		Command: []string{"/opt/pipeline/bin/align", "--threads", "2", "--in", "s3://lab-data/reads/" + sample + ".fastq.gz", "--out", "s3://lab-data/aligned/" + sample + ".bam"},
		Env: []*volleyv1.EnvVar{
			{Name: "AWS_REGION", Value: "eu-central-1"},
			{Name: "REFERENCE", Value: "s3://lab-data/genomes/GRCh38.fa"},
			{Name: "SAMPLE", Value: sample},
			{Name: "TMPDIR", Value: "/scratch"},
		},
		Resources: &volleyv1.Resources{CpuMilli: 2000, MemoryBytes: 4 << 30},
		Retry:     &volleyv1.Retry{Attempts: 3},
		Labels:    []*volleyv1.Label{{Key: "pipeline", Value: "variants"}},
		TimeoutMs: time.Hour.Milliseconds(),
		SubmitDir: "/home/ada/variants",
	}
}

// openCoordinator starts a coordinator without workers in this process, and connects to its port:
// with a token, or as a cluster with certificates and an audit log.
func openCoordinator(b *testing.B, certificates bool) (c *client.Client, closeAll func()) {
	b.Helper()
	check := func(err error) {
		b.Helper()
		if err != nil {
			b.Fatal(err)
		}
	}
	dir := b.TempDir()
	config := coordinator.Config{DataDir: filepath.Join(dir, "data"), Listen: "127.0.0.1:0", Token: "bench", Version: "bench"}
	options := client.Options{Token: config.Token}
	if certificates {
		ca, err := pki.CreateCA(filepath.Join(dir, "ca"), pki.NewClusterID())
		check(err)
		options = client.Options{Identity: filepath.Join(dir, "ada")}
		_, err = ca.Issue(options.Identity, pki.Identity{Role: pki.Submitter, Name: "ada"}, 0)
		check(err)
		_, err = ca.Issue(filepath.Join(dir, "c1"), pki.Identity{Role: pki.Coordinator, Name: "c1"}, 0)
		check(err)
		config.Token, config.CA, config.Cluster = "", ca, &coordinator.Cluster{NodeID: "c1"}
		config.TLS, err = pki.OpenDir(filepath.Join(dir, "c1"))
		check(err)
		config.Audit, err = audit.Open(filepath.Join(dir, "audit"), audit.Options{})
		check(err)
	}
	server, err := coordinator.Open(b.Context(), config)
	check(err)
	options.Addr, options.DialFor = server.Addr(), time.Minute
	c, err = client.Dial(b.Context(), options)
	check(err)
	return c, func() {
		check(c.Close())
		check(server.Close())
		if config.Audit != nil {
			check(config.Audit.Close())
		}
	}
}

// submitAll submits a number of jobs over one connection, with 64 calls at once.
func submitAll(ctx context.Context, b *testing.B, c *client.Client, jobs int) {
	b.Helper()
	var next atomic.Int64
	group, ctx := errgroup.WithContext(ctx)
	for range 64 {
		group.Go(func() error {
			for n := int(next.Add(1)); n <= jobs; n = int(next.Add(1)) {
				if _, err := c.Submit(ctx, client.Submission{Spec: separateJob(n)}); err != nil {
					return err
				}
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		b.Fatal(err)
	}
}

func cpuTime() time.Duration {
	u := usage.Self()
	return u.User + u.System
}

// BenchmarkSubmitJobs submits separate jobs of one task that nothing runs. The CPU time and the
// allocations are those of client and coordinator together. B/job is the heap that stays in use.
func BenchmarkSubmitJobs(b *testing.B) {
	for _, bb := range []struct {
		jobs int
		auth string
	}{{10_000, "token"}, {10_000, "certificates"}, {100_000, "token"}, {100_000, "certificates"}} {
		jobs, auth := benchtest.Size(benchtest.Size(bb.jobs)), bb.auth
		b.Run(fmt.Sprintf("jobs=%d/auth=%s", jobs, auth), func(b *testing.B) { measureSubmits(b.Context(), b, jobs, auth) })
	}
}

// BenchmarkSubmitUnbatched makes a call of SubmitJob for each job, as clients in other languages may.
func BenchmarkSubmitUnbatched(b *testing.B) {
	ctx := metadata.AppendToOutgoingContext(b.Context(), "bench", "1") // calls with metadata are not batched
	measureSubmits(ctx, b, benchtest.Size(benchtest.Size(100_000)), "token")
}

func measureSubmits(ctx context.Context, b *testing.B, jobs int, auth string) {
	b.Helper()
	for b.Loop() {
		c, closeAll := openCoordinator(b, auth == "certificates")
		var before, after runtime.MemStats
		live := heap()
		runtime.ReadMemStats(&before)
		begin, cpu := time.Now(), cpuTime()
		submitAll(ctx, b, c, jobs)
		b.ReportMetric(float64(jobs)/time.Since(begin).Seconds(), "jobs/s")
		b.ReportMetric(float64((cpuTime()-cpu).Microseconds())/float64(jobs), "cpu-µs/job")
		runtime.ReadMemStats(&after)
		b.ReportMetric(float64(after.Mallocs-before.Mallocs)/float64(jobs), "allocs/job")
		info, err := c.ServerInfo(b.Context())
		if err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(float64(jobs)/float64(info.GetJournal().GetSyncs()), "jobs/sync")
		runtime.GC() // pools are emptied by the second collection
		b.ReportMetric(float64(heap()-live)/float64(jobs), "B/job")
		closeAll()
	}
}
