// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"log/slog"
	"net/http"

	"github.com/volley-batch/volley/internal/sys/clock"
)

// SimulatedWorker is a client and a proxy without sockets or the machine's clock. Tests hold it against the coordinator
// in virtual time, which they cannot do from within this package.
type SimulatedWorker struct {
	*Client
	proxy *Proxy
}

// NewSimulatedWorker takes notify as New does. Its proxy sends all requests through upstream.
func NewSimulatedWorker(notify func(), now func() clock.Moment, upstream *http.Transport) *SimulatedWorker {
	return &SimulatedWorker{Client: newClient(notify, now), proxy: &Proxy{log: slog.New(slog.DiscardHandler), transport: upstream}}
}

// Route returns what sends the requests of a job under a limit.
func (w *SimulatedWorker) Route(job uint64, limit string, settings *Settings) http.RoundTripper {
	return &route{proxy: w.proxy, limit: limit, requester: Requester{Taker: w.Client, Settings: settings, Job: job}}
}
