// SPDX-License-Identifier: Apache-2.0

package api

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/volley-batch/volley/coordinator/dispatch/workertest"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/internal/data/inventory"
	"github.com/volley-batch/volley/internal/data/rows"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// partUser is a mapUser whose tasks each write the part 100*JOB+INDEX, with two rows for a record.
type partUser struct {
	*mapUser
	folder *inventory.Inventory
	// digest goes into the receipts.
	digest []byte
}

func newPartUser(t *testing.T) *partUser {
	t.Helper()
	u := &partUser{mapUser: &mapUser{cluster: newCluster(t, engine.Options{}), dir: t.TempDir(), shard: 3, budget: -1}, folder: &inventory.Inventory{}}
	u.change = func(spec *volleyv1.JobSpec) {
		spec.Results = &volleyv1.ResultTable{To: "/table", Format: "parquet", WrittenByTasks: true, Inventory: u.folder.Encode()}
	}
	u.Worker(workertest.Options{NodeID: "a", Run: u.writePart})
	return u
}

func (u *partUser) writePart(task workertest.Task) workertest.Result {
	result := u.runTask(task)
	if result.Records == nil || !task.Spec.GetResults().GetWrittenByTasks() {
		return result
	}
	var records sharding.Set
	for e, err := range rows.Read(bytes.NewReader(result.Records.GetRows())) {
		if err != nil {
			panic(err)
		}
		records.Add(e.Record)
	}
	receipt := rows.Receipt{Part: 100*task.Job + task.Index, Rows: 2, Digest: string(u.digest)}
	result.Records.Rows = nil
	for run := range records.Ranges() {
		receipt = receipt.Slice(receipt.Records, run.Count)
		result.Records.Rows = rows.Append(result.Records.Rows, rows.Entry{Record: run.First, Text: receipt.AppendTo(nil)})
	}
	return result
}

// publish is expect, after which the folder has the job's rows.
func (u *partUser) publish(words, want, reason string, wantDropped uint64) {
	u.Helper()
	plan, job := u.expect(words, want, reason)
	parts := volleyv1.NewPartServiceClient(u.Conn)
	stream, err := parts.FollowParts(u.Ctx, &volleyv1.FollowPartsRequest{JobId: job.GetId()})
	u.folder = &inventory.Inventory{Parts: map[uint64]inventory.Part{}}
	for err == nil {
		var m *volleyv1.FollowPartsResponse
		m, err = stream.Recv()
		for _, s := range m.GetParts() {
			u.folder.Parts[s.GetPart()] = inventory.Part{Rows: new(sharding.Set), IsPublished: true}
			u.must(u.folder.Parts[s.GetPart()].Rows.AddPacked(s.GetRows()))
		}
	}
	if got := u.folder.PublishedRows(); !errors.Is(err, io.EOF) || got != 2*job.GetRecords().GetTotal() || plan.GetDroppedRows() != wantDropped {
		u.Errorf("over %q: %d rows, %d dropped, want %d dropped: %v", words, got, plan.GetDroppedRows(), wantDropped, err)
	}
	_, err = parts.ReleaseParts(u.Ctx, &volleyv1.ReleasePartsRequest{JobId: job.GetId()})
	u.must(err)
}

func TestOnlyRowsInTheFolderAreReused(t *testing.T) {
	t.Parallel()
	u := newPartUser(t)
	u.publish("a b c d e f", "a b c d e f", "", 0)
	u.publish("a c d e f", "", "", 2)
	u.publish("a b c d e f", "b", "the rows of 1 of them are not in the table's folder", 0)
	delete(u.folder.Parts, 101)
	u.publish("a b c d e f", "d e f", "the rows of 3 of them", 0)

	first := u.folder
	u.folder = &inventory.Inventory{}
	u.publish("a b c", "a b c", "the rows of 3 of them", 0)
	u.folder = first
	words := "a b c"
	u.publish(words, "", "", 6)
	for n := range 9 { // so that the receipts of earlier jobs are merged
		words = fmt.Sprint(n, " ", words)
		u.publish(words, fmt.Sprint(n), "", 0)
	}

	byTasks := u.change
	u.change = nil
	_, job := u.expect("a x", "a x", "results.writer changed")
	stream, err := volleyv1.NewPartServiceClient(u.Conn).FollowParts(u.Ctx, &volleyv1.FollowPartsRequest{JobId: job.GetId()})
	u.must(err)
	_, err = stream.Recv()
	wantStatus(t, err, codes.InvalidArgument, "has no parts")
	u.change = byTasks
	u.publish("a x", "x", "results.writer changed", 22)
}

func TestWholeShardWithLostRowsRunsAgain(t *testing.T) {
	t.Parallel()
	u := newPartUser(t)
	byTasks := u.change
	u.change = func(spec *volleyv1.JobSpec) {
		byTasks(spec)
		spec.Command = append(spec.Command, "{index}")
	}
	u.publish("a b c d", "a b c d", "", 0)
	u.folder.Parts[100].Rows.Remove(1)
	u.publish("a b c d", "a b c", "are not in the table's folder", 5)
}

func TestStoredPartsStayUntilPublished(t *testing.T) {
	t.Parallel()
	u := newPartUser(t)
	var err error
	u.digest, err = u.blobs.PutUnsynced([]byte("a part"))
	u.must(err)
	_, first := u.expect("a b", "a b", "")
	_, err = u.api.Blobs.Collect(u.Ctx, time.Now().Add(time.Hour))
	u.must(err)
	u.publish("a b", "", "", 0)
	if has, _ := u.blobs.Has(u.digest); has || !first.GetHasUnpublishedParts() || u.describe(first.GetId()).GetJob().GetHasUnpublishedParts() {
		t.Errorf("the part is kept: %t; its first job is %v", has, u.describe(first.GetId()).GetJob())
	}
	u.folder = &inventory.Inventory{}
	u.expect("a b", "a b", "the rows of 2 of them")
	u.expect("a b", "a b", "the rows of 2 of them") // unpublished, and its content is lost
}
