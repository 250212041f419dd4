// SPDX-License-Identifier: Apache-2.0

package dispatch

import (
	"context"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxAccountsReport keeps a faulty worker from filling the journal. It is in bytes, and holds thousands of accounts.
const maxAccountsReport = 1 << 20

func listWantedAccounts(st *state.State) *volleyv1.WantedAccounts {
	return &volleyv1.WantedAccounts{Names: st.Access().Bindings().WantedAccounts()}
}

// journalNodeAccounts records which accounts a worker can run. The report may be nil.
func journalNodeAccounts(ctx context.Context, s *session, report *volleyv1.NodeAccounts) error {
	if report == nil {
		return nil
	}
	if size := proto.Size(report); size > maxAccountsReport {
		s.d.log.Warn("ignoring too large a list of accounts", "worker", s.hello.GetName(), "bytes", size)
		return nil
	}
	return s.d.engine.Send(ctx, &journalv1.Entry{Op: &journalv1.Entry_WorkerAccounts{WorkerAccounts: &journalv1.WorkerAccounts{
		NodeId: s.hello.GetNodeId(), Epoch: s.hello.GetEpoch(), Session: s.number, Accounts: report,
	}}}, nil) // if rejected, a newer session repeats it
}
