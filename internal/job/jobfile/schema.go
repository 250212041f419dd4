// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// jsonSchema has the keywords of draft 7 that are needed here. Editors support that draft best.
type jsonSchema struct {
	Draft       string                 `json:"$schema,omitempty"`
	Ref         string                 `json:"$ref,omitempty"`
	Title       string                 `json:"title,omitempty"`
	Description string                 `json:"description,omitempty"`
	Types       []string               `json:"type,omitempty"`
	Enum        []string               `json:"enum,omitempty"`
	Pattern     string                 `json:"pattern,omitempty"`
	AnyOf       []*jsonSchema          `json:"anyOf,omitempty"`
	Items       *jsonSchema            `json:"items,omitempty"`
	Properties  map[string]*jsonSchema `json:"properties,omitempty"`
	// OtherKeys is false or a *jsonSchema.
	OtherKeys    any                 `json:"additionalProperties,omitempty"`
	Dependencies map[string][]string `json:"dependencies,omitempty"`
}

var (
	// textTypes are allowed for text, because the decoder reads any scalar as it is written.
	textTypes = []string{"string", "number", "boolean"}
	// alternativesRE divides a type of the reference.
	alternativesRE = lazyregexp.New(` \| |,? or `)
	// choiceRE matches a type that lists words. They are the allowed values, unless one of them is among typeNouns.
	choiceRE  = lazyregexp.New(`^\w+( \| \w+)+$`)
	typeNouns = []string{"days", "duration", "false", "folder", "integer", "mapping", "name", "number", "parameter", "path", "word"}
)

// Schema returns a JSON Schema of the job file, made of the same tables as Reference. It checks keys, types and
// choices. Ranges, units and rules that span several keys are left to the decoder.
func Schema() ([]byte, error) {
	b := schemaBuilder{}
	for _, s := range sections() {
		b[s.path] = s.rows
	}
	b["multiNode.groups[].resources"], b["multiNode.groups[].resources.gpu"] = b["resources"], b["resources.gpu"]
	b["sweep.startWith"] = b["sweep.points"]
	b["notify[]"] = b["notify"]
	b["retry"] = slices.Concat(b["retry"], b["steps.NAME.retry"])

	root := b.describeValue("", "mapping")
	root.Draft, root.Title = "http://json-schema.org/draft-07/schema#", "Volley job file"
	describeWarningRules(root.Properties["warnings"])
	root.Properties["array"].Pattern = `^[0-9][0-9,: -]*$`
	shareKeysWithSteps(root, root.Properties["steps"].OtherKeys.(*jsonSchema))
	return json.MarshalIndent(root, "", "  ")
}

// shareKeysWithSteps allows the keys of a step as defaults of a flow, and those of a job in a step, where null drops a default.
func shareKeysWithSteps(root, step *jsonSchema) {
	step.Types, root.Dependencies = []string{"object"}, map[string][]string{}
	defaults := maps.Clone(step.Properties)
	delete(defaults, "after")
	for key, value := range defaults {
		root.Properties[key], root.Dependencies[key] = value, []string{"steps"}
	}
	for key, value := range root.Properties {
		if !slices.Contains(keysNotInSteps, key) {
			step.Properties[key] = &jsonSchema{Description: value.Description, AnyOf: []*jsonSchema{{Ref: "#/properties/" + key}, {Types: []string{"null"}}}}
		}
	}
}

// schemaBuilder has the keys of each mapping, by the path of its section.
type schemaBuilder map[string][]row

// describeValue takes the type as the reference prints it, or "" for any type.
func (b schemaBuilder) describeValue(path, typ string) *jsonSchema {
	alternatives := strings.Split(alternativesRE.ReplaceAllString(typ, "|"), "|")
	if choiceRE.MatchString(typ) && !slices.ContainsFunc(alternatives, func(word string) bool { return slices.Contains(typeNouns, word) }) {
		return describeChoice(alternatives)
	}
	s := &jsonSchema{Properties: map[string]*jsonSchema{}}
	for _, alternative := range alternatives {
		s.Types = append(s.Types, jsonTypesOf(alternative)...)
	}
	slices.Sort(s.Types)
	s.Types = slices.Compact(s.Types)
	for _, r := range b[path] {
		if r.def == "auto" && !strings.Contains(r.typ, r.def) { // the default may be written too
			r.typ += " | auto"
		}
		value := b.describeValue(keyPath(path, r.key), r.typ)
		value.Description = describeKey(r)
		s.Properties[r.key], s.OtherKeys = value, false
	}
	if b[path+".NAME"] != nil {
		s.OtherKeys = b.describeValue(path+".NAME", "")
	}
	if b[path+"[]"] != nil {
		s.Items = b.describeValue(path+"[]", "")
		if slices.Contains(s.Types, "object") { // one item may stand for the list
			s.Properties, s.OtherKeys = s.Items.Properties, false
		}
	}
	return s
}

func describeKey(r row) string {
	text := r.doc + "\n\nValue: " + r.typ
	if strings.HasPrefix(r.def, "required") {
		text += "; " + r.def
	} else if r.def != "" {
		text += "; default: " + r.def
	}
	return text + "\nExample: " + r.example
}

// describeChoice offers the words for completion, and accepts them in any letter case, as many keys do.
func describeChoice(words []string) *jsonSchema {
	var pattern strings.Builder
	for letter := range strings.SplitSeq(strings.ToLower(strings.Join(words, "|")), "") {
		if upper := strings.ToUpper(letter); upper != letter {
			letter = "[" + letter + upper + "]"
		}
		pattern.WriteString(letter)
	}
	return &jsonSchema{Types: []string{"string"}, AnyOf: []*jsonSchema{{Enum: words}, {Pattern: "^(" + pattern.String() + ")$"}}}
}

// jsonTypesOf translates one alternative of a type of the reference. It returns nil for any type.
func jsonTypesOf(alternative string) []string {
	switch word, _, _ := strings.Cut(alternative, " "); {
	case word == "":
		return nil
	case word == "{STEP.KEY}": // a placeholder
		return textTypes
	case word == "days":
		return append([]string{"array"}, textTypes...)
	case word == "integer", word == "number":
		return []string{word}
	case word == "boolean", word == "true", word == "false":
		return []string{"boolean"}
	case word == "list", word[0] == '[':
		return []string{"array"}
	case word == "mapping", word[0] == '{':
		return []string{"object"}
	}
	return textTypes
}
