// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/volley-batch/volley/cmd/internal/launch"
	"github.com/volley-batch/volley/internal/job/bill"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// budgetBounds collects the amounts of all --budget flags, by their keys in a job file.
type budgetBounds map[string]string

// addFlagValue takes a value such as 5 or tokens=2000,requests=10. A later amount replaces an earlier one of its kind.
func (b budgetBounds) addFlagValue(value string) {
	if !strings.Contains(value, "=") {
		b["cost"] = value
		return
	}
	for bound := range strings.SplitSeq(value, ",") {
		key, amount, _ := strings.Cut(bound, "=")
		b[strings.TrimSpace(key)] = amount
	}
}

// asOverride returns the bounds as a value of --set.
func (b budgetBounds) asOverride() string {
	if cost, hasCost := b["cost"]; hasCost && len(b) == 1 {
		return "budget=" + cost
	}
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(b)) {
		pairs = append(pairs, key+": "+b[key])
	}
	return "budget={" + strings.Join(pairs, ", ") + "}"
}

// printForecast is silent for a job that pays nothing and that no limit holds up.
func printForecast(w io.Writer, f launch.Forecast, budget *volleyv1.Budget) {
	if f.Bill == nil {
		return
	}
	if bill.IsPaid(f.Bill) || len(f.Notes) > 0 || budget != nil {
		fmt.Fprintln(w, render.Clean(strings.Join(slices.Insert(f.Notes, 0, "forecast: about "+bill.Text(f.Bill)+", "+f.Basis), "; ")))
	}
}

// forecastFields is empty if nothing is known.
func forecastFields(f launch.Forecast) render.Object {
	if f.Bill == nil {
		return nil
	}
	return render.Object{{Name: "forecast", Value: render.Message(f.Bill)}}
}
