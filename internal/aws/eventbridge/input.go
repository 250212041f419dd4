// SPDX-License-Identifier: Apache-2.0

package eventbridge

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

var (
	// pathRE is the part of JSONPath that EventBridge has, and pathStepRE one step of it.
	pathRE     = lazyregexp.New(`^\$(\.[\w/:-]+|\.\*|\[(\d+|\*)\])*$`)
	pathStepRE = lazyregexp.New(`[\w/:*-]+`)
	// templateTokenRE finds variables, and what tells whether they are within a JSON string.
	templateTokenRE = lazyregexp.New(`<[\w.-]+>|\\[\\"]|"`)
)

// selectPath returns nil if there is no such value, and a list for a wildcard.
func selectPath(value any, path string) any {
	step := pathStepRE.FindString(path)
	if step == "" {
		return value
	}
	_, rest, _ := strings.Cut(path, step)
	fields, _ := value.(object)
	items, _ := value.([]any)
	if step == "*" {
		for _, key := range slices.Sorted(maps.Keys(fields)) {
			items = append(items, fields[key])
		}
		selected := []any{}
		for _, item := range items {
			if found := selectPath(item, rest); found != nil {
				selected = append(selected, found)
			}
		}
		return selected
	}
	if i, err := strconv.Atoi(step); err == nil && i >= 0 && i < len(items) {
		return selectPath(items[i], rest)
	}
	return selectPath(fields[step], rest)
}

// expandTemplate replaces each <NAME> that is one of the variables. The template is JSON, lines of JSON strings, or plain text.
func expandTemplate(template string, variables object) string {
	isJSON := strings.IndexAny(strings.TrimSpace(template), `{["`) == 0
	inString := false
	return templateTokenRE.ReplaceAllStringFunc(template, func(token string) string {
		value, isVariable := variables[strings.Trim(token, "<>")]
		switch {
		case token == `"`:
			inString = !inString
		case !isVariable:
		case !isJSON:
			return plainText(value)
		case inString:
			quoted := EncodeJSON(plainText(value))
			return quoted[1 : len(quoted)-1]
		default:
			return EncodeJSON(value)
		}
		return token
	})
}

func plainText(value any) string {
	if text, isText := value.(string); isText || value == nil {
		return text
	}
	return EncodeJSON(value)
}

// EncodeJSON takes only values that JSON has. It leaves <, > and & as they are, since people read rules and messages.
func EncodeJSON(value any) string {
	var b strings.Builder
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(value) // see above
	return strings.TrimSuffix(b.String(), "\n")
}
