// SPDX-License-Identifier: Apache-2.0

package dispatch

import (
	"errors"
	"fmt"
	"os"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxMalformedReports is how many malformed reports are saved. The first few
// show the defect.
const maxRefused = 16

// SetMalformedReportDir sets the directory in which malformed reports of
// workers are saved for debugging. Call it before Bind.
func (d *Dispatcher) SetMalformedReportDir(dir string) { d.refused = dir }

// replaceMalformed returns r, or a valid substitute if r is malformed. A worker
// repeats unacknowledged reports, so a rejected one would be resent forever and
// block all later ones.
func (d *Dispatcher) replaceMalformed(worker string, r *volleyv1.Report) *volleyv1.Report {
	malformed := state.CheckReport(r)
	if malformed == nil {
		return r
	}
	const please = "this is a bug in Volley, please report it"
	reason := fmt.Sprintf("its worker's report of its end was malformed (%v): %s", malformed, please)
	path, err := d.keepRefused(r)
	if err == nil {
		reason += " with the coordinator's file " + path
	}
	d.log.Error("a worker has sent a malformed report; tasks whose ends cannot be read count as failed; "+please+" with the file",
		"worker", worker, "error", malformed, "file", path, "not_kept", err)
	return state.ReplaceMalformed(r, time.Now().UnixMilli(), reason)
}

func (d *Dispatcher) keepRefused(r *volleyv1.Report) (path string, err error) {
	if d.refused == "" {
		return "", errors.New("there is no directory for it")
	}
	if err := os.MkdirAll(d.refused, 0o700); err != nil {
		return "", err
	}
	kept, err := os.ReadDir(d.refused)
	if err != nil {
		return "", err
	}
	if len(kept) >= maxRefused {
		return "", fmt.Errorf("%s has %d reports already", d.refused, len(kept))
	}
	b, err := proto.Marshal(r)
	if err != nil {
		return "", err
	}
	f, err := os.CreateTemp(d.refused, "report-*.pb")
	if err != nil {
		return "", err
	}
	_, err = f.Write(b)
	return f.Name(), errors.Join(err, f.Close())
}
