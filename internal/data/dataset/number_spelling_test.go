// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestWarnsOfFormattedNumbers(t *testing.T) {
	t.Parallel()
	for cells, want := range map[string]string{
		"2|1,5|NA": "is text", "950.5|$1,200.50": "is text", "15 %|2 %": "is text", "950|1.200": "decimal point",
		"1.200|0.125": "", "1,5|many": "", "01.02.2024|02.02.2024": "", "2024-01|2024-02": "", "007|-1": "",
		"１２３|４５": "is text", "３．５|２": "is text", "１，２００|￥９５０": "is text", "٣٫٥|١٢": "is text", "१२|३": "is text", "\u200f-5|3": "is text",
		"1 200|950": "is text", "1\u00a0200|2": "is text", "1\u202f200,5|–": "is text", "1 200 000|3 400 000": "is text", "1\u3000200|1e3|NaN": "is text",
		"1'200|3": "is text", "1’200.50|3": "is text", "−5|3": "is text", "1,5E−03|2": "is text", "12,34,567|8": "is text", "△120|30": "is text",
		"555 123 456|601 234 567": "", "030 123 456|12": "", "+48 555 123|1 200": "", "1234 567|8": "", "123 45|114 55": "", "01 23 45 67 89|1": "",
		"０３１２|１２": "", "１００-０００１|１": "", "(555) 123 456|1": "", "1e3|2": "", "-|2": "",
	} {
		content := "name;n\na;" + strings.ReplaceAll(cells, "|", "\nb;")
		got := recordsFile(t, files{"a.csv": content}, &volleyv1.Map{Over: "a.csv", Typed: true})
		if !strings.Contains(got, want) || strings.Contains(got, "the column") != (want != "") {
			t.Errorf("%s: got %s, want the warning %q", cells, got, want)
		}
	}
}

func TestCodesAreNoFormattedNumbers(t *testing.T) {
	t.Parallel()
	for column, isCode := range map[string]bool{
		"PIN code": true, "customer_id": true, "userId": true, "Telefon": true, "郵便番号": true, "postcode": true,
		"paid": false, "hotel": false, "posts": false, "金額": false,
	} {
		got := recordsFile(t, files{"a.csv": "name;" + column + "\na;110 001\nb;１０００００１"}, &volleyv1.Map{Over: "a.csv", Typed: true})
		if strings.Contains(got, "is text") == isCode {
			t.Errorf("%s: got %s", column, got)
		}
	}
}
