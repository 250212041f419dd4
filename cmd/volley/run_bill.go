// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/volley-batch/volley/cmd/internal/launch"
	"github.com/volley-batch/volley/internal/job/bill"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// budgetSetting turns the value of --budget, such as 5 or tokens=2000,requests=10, into one of --set.
func budgetSetting(amount string) string {
	if !strings.Contains(amount, "=") {
		return "budget=" + amount
	}
	return "budget={" + strings.NewReplacer("=", ": ", ",", ", ").Replace(amount) + "}"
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

func printBillLines(w io.Writer, lists ...[]string) {
	for _, line := range slices.Concat(lists...) {
		fmt.Fprintln(w, line)
	}
}
