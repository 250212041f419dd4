// SPDX-License-Identifier: Apache-2.0

package plainerror

import (
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"
)

// wantsByParser says what each function of strconv accepts.
var wantsByParser = map[string]string{
	"Atoi": "a whole number", "ParseInt": "a whole number", "ParseUint": "a whole number from 0",
	"ParseFloat": "a number, such as 2 or 0.5", "ParseBool": "true or false, or the flag alone",
}

// findParseError parses a value again if pflag has replaced the parser's error, which tells too large a number from none.
func findParseError(e *pflag.InvalidValueError) (err error) {
	if !strings.HasPrefix(e.Unwrap().Error(), "must be ") {
		return e.Unwrap()
	}
	typeName := e.GetFlag().Value.Type()
	kind := strings.TrimRight(typeName, "0123456789")
	bits, _ := strconv.Atoi(typeName[len(kind):]) // 0 is the size of an int
	switch kind {
	case "bool":
		_, err = strconv.ParseBool(e.GetValue())
	case "duration":
		_, err = time.ParseDuration(e.GetValue())
	case "float":
		_, err = strconv.ParseFloat(e.GetValue(), bits)
	case "int":
		_, err = strconv.ParseInt(e.GetValue(), 0, bits)
	case "uint":
		_, err = strconv.ParseUint(e.GetValue(), 0, bits)
	}
	return cmp.Or(err, e.Unwrap())
}

func explainFlagValue(e *pflag.InvalidValueError) string {
	cause := findParseError(e)
	number, isNumber := errors.AsType[*strconv.NumError](cause)
	_, isList := errors.AsType[*csv.ParseError](cause)
	switch {
	case errors.Is(cause, strconv.ErrRange):
		return "the number is too large"
	case isNumber:
		return "want " + wantsByParser[number.Func]
	case isList:
		return "want values with commas between them, and quotes only around a whole value"
	case strings.HasPrefix(cause.Error(), "time: "): // its errors have no exported type
		return "want a duration such as 30s, 10m or 1h30m"
	}
	return Describe(cause)
}

// exclusiveAnnotation is where cobra's MarkFlagsMutuallyExclusive keeps a flag's groups, each as names with spaces between them.
const exclusiveAnnotation = "cobra_annotation_mutually_exclusive"

// CheckExclusiveFlags names two given flags that exclude each other. Call it before cobra checks the same.
func CheckExclusiveFlags(flags *pflag.FlagSet) (err error) {
	flags.Visit(func(given *pflag.Flag) {
		for other := range strings.FieldsSeq(strings.Join(given.Annotations[exclusiveAnnotation], " ")) {
			if err == nil && other != given.Name && flags.Changed(other) {
				err = fmt.Errorf("--%s and --%s: choose one", given.Name, other)
			}
		}
	})
	return err
}
