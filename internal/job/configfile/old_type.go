// SPDX-License-Identifier: Apache-2.0

package configfile

import (
	"encoding/json"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

var (
	// booleans has the words that YAML 1.1, and so PyYAML, reads as such. A job file and a table have most of them as text.
	booleans = map[string]string{"true": "true", "yes": "true", "on": "true", "false": "false", "no": "false", "off": "false"}
	// infinities has the spelling of each format.
	infinities = map[format]string{formatYAML: ".inf", formatTOML: "inf", formatJSON: "Infinity"}

	infinityRE = lazyregexp.New(`^(?:\+|(-))?\.?inf(?:inity)?$`)
	dateRE     = lazyregexp.New(`^\d{4}-\d\d-\d\d([T ]\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)?)?$`)
)

// readAsOldType returns what to write for a text that spells a value of the type that its key has. oldText is old as
// it is written. The text "no" in place of a boolean would be true for Python.
func readAsOldType(text string, old *node, oldText string, in format) (_ string, ok bool) {
	word := strings.ToLower(text)
	oldText = strings.TrimSpace(strings.TrimPrefix(oldText, old.anchor))
	isNumber := old.kind == kindInteger || old.kind == kindFloat
	isCollection := old.kind == kindList || old.kind == kindMapping
	switch infinity := infinityRE.FindStringSubmatch(word); {
	case booleans[strings.ToLower(oldText)] != "":
		return booleans[word], booleans[word] != ""
	case old.kind == kindText:
		return "", false
	case isNumber && infinity != nil:
		return infinity[1] + infinities[in], true
	case dateRE.MatchString(oldText):
		return text, dateRE.MatchString(text)
	case word == "none", word == "null":
		return "null", in != formatTOML
	case isCollection && json.Valid([]byte(text)):
		value, is, err := formatValue(text, in)
		return value, err == nil && is == old.kind
	}
	return "", false
}
