// SPDX-License-Identifier: Apache-2.0

package taskmetrics

import (
	"github.com/volley-batch/volley/internal/data/metrichistory"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// printedMetric finds the job's metric by its name in the log of one attempt.
type printedMetric struct {
	logReader
	name string
	// scanners are in the order of streams.
	scanners []*metrichistory.NameScanner
}

func newPrintedMetric(a *Attempt) *printedMetric {
	p := &printedMetric{logReader: newLogReader(a), name: a.Spec.GetMetric().GetName()}
	for _, stream := range streams {
		scanner := metrichistory.NewNameScanner(p.name)
		p.scanners = append(p.scanners, scanner)
		p.sinks[stream] = scanner
	}
	return p
}

// readValues is metrichistory.ChoosePrinted for the log so far.
func (p *printedMetric) readValues(ended bool) (values *volleyv1.MetricSeries, doubt *volleyv1.Finding) {
	if err := p.read(ended); err != nil {
		return nil, metrichistory.UnreadLogFinding(p.name, err)
	}
	if p.isCutShort {
		return nil, nil
	}
	return metrichistory.ChoosePrinted(p.scanners)
}
