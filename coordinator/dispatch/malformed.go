// SPDX-License-Identifier: Apache-2.0

package dispatch

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxMalformedReports is how many malformed reports are saved. The first few
// show the defect.
const maxMalformedReports = 16

// malformedReports replaces the reports that the state cannot apply, and saves them
// for debugging.
type malformedReports struct {
	dir string // empty: they are not saved
	log *slog.Logger
}

// replace returns r, or a valid substitute if r is malformed. A worker
// repeats unacknowledged reports, so a rejected one would be resent forever and
// block all later ones.
func (m *malformedReports) replace(worker string, r *volleyv1.Report) *volleyv1.Report {
	malformed := state.CheckReport(r)
	if malformed == nil {
		return r
	}
	const please = "this is a bug in Volley, please report it"
	reason := fmt.Sprintf("its worker's report of its end was malformed (%v): %s", malformed, please)
	path, err := m.save(r)
	if err == nil {
		reason += " with the coordinator's file " + path
	}
	m.log.Error("a worker sent a malformed report; tasks with unreadable results count as failed; "+please+" with the file",
		"worker", worker, "error", malformed, "file", path, "not_kept", err)
	return state.ReplaceMalformed(r, time.Now().UnixMilli(), reason)
}

func (m *malformedReports) save(r *volleyv1.Report) (path string, err error) {
	if m.dir == "" {
		return "", errors.New("there is no directory for it")
	}
	if err := os.MkdirAll(m.dir, 0o700); err != nil {
		return "", err
	}
	kept, err := os.ReadDir(m.dir)
	if err != nil {
		return "", err
	}
	if len(kept) >= maxMalformedReports {
		return "", fmt.Errorf("%s has %d reports already", m.dir, len(kept))
	}
	b, err := proto.Marshal(r)
	if err != nil {
		return "", err
	}
	f, err := os.CreateTemp(m.dir, "report-*.pb")
	if err != nil {
		return "", err
	}
	_, err = f.Write(b)
	return f.Name(), errors.Join(err, f.Close())
}
