// SPDX-License-Identifier: Apache-2.0

package awsstack

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/aws/cloudformation"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// object is a JSON object of the API.
type object = map[string]any

// converter turns the evaluated properties of one resource into a request.
type converter struct {
	template *cloudformation.Template
	// revealSecrets is [Stack.RevealSecrets]. Without it a secret counts as missing.
	revealSecrets bool
	// missing has the values that the request cannot do without.
	missing []missingValue
	// dropped has the names of optional properties that lack a value.
	dropped []string
	// affectsJobs is set while the properties at hand can change what a job computes.
	affectsJobs bool
	warnings    []*volleyv1.Finding
}

// missingValue is an input, and the path of a property that needs it.
type missingValue struct {
	cloudformation.Missing
	path string
	// secret is set for one that is given, and must not be stored. Only its line is known.
	secret bool
}

func (c *converter) noteMissing(path string, v *cloudformation.Value) {
	for _, m := range v.Missing {
		c.missing = append(c.missing, missingValue{Missing: m, path: path})
	}
}

// convertValue returns v as the API has a property of that kind; nil if it is missing.
func (c *converter) convertValue(path, kind string, v *cloudformation.Value) (any, error) {
	if kind == "json" {
		return c.convertJSON(path, v)
	}
	element, isList := strings.CutPrefix(kind, "[]")
	want := cloudformation.Scalar
	if isList {
		want = cloudformation.List
	} else if kind == "map" || shapes[kind] != "" {
		want = cloudformation.Map
	}
	switch {
	case v.Kind == cloudformation.Unknown:
		c.noteMissing(path, v)
		return nil, nil
	case v.Kind != want:
		return nil, c.template.Errorf(v.Line, "%s must be %s, not %s", path, want, v.Kind)
	case v.Secret && !c.revealSecrets:
		c.missing = append(c.missing, missingValue{Missing: cloudformation.Missing{Line: v.Line}, path: path, secret: true})
		return nil, nil
	case isList:
		return c.convertList(path, element, v)
	case kind == "map":
		return c.convertMap(path, v)
	case want == cloudformation.Map:
		return c.convertObject(path, kind, v)
	}
	return c.convertScalar(path, kind, v)
}

// convertJSON keeps the keys of a mapping as they are, and tells numbers from texts as the template does.
func (c *converter) convertJSON(path string, v *cloudformation.Value) (decoded any, err error) {
	if v.Kind != cloudformation.Scalar {
		if v, err = v.ToJSONString(); err != nil {
			return nil, err
		}
	}
	if text, err := c.convertValue(path, "", v); text == nil {
		return nil, err
	}
	if err := json.Unmarshal([]byte(v.Text), &decoded); err != nil {
		return nil, c.template.Errorf(v.Line, "%s is not JSON: %v", path, err)
	}
	return decoded, nil
}

func (c *converter) noteDropped(path string, p property, line int) {
	if !slices.Contains(c.dropped, p.name) {
		c.dropped = append(c.dropped, p.name)
	}
	if p.kind == "unsupported" {
		c.warnings = append(c.warnings, placeAt(c.template.File, line,
			finding.AWSSettingIgnored.New(path+"."+p.name, fmt.Sprintf("%s.%s has no effect here", path, p.name))))
	}
}

func (c *converter) convertScalar(path, kind string, v *cloudformation.Value) (any, error) {
	switch kind {
	case "bool":
		if text := strings.ToLower(v.Text); text == "true" || text == "false" {
			return text == "true", nil
		}
		return nil, c.template.Errorf(v.Line, "%s is %.40q: it must be true or false", path, v.ShownText())
	case "int", "number":
		n, err := strconv.ParseFloat(strings.TrimSpace(v.Text), 64)
		switch {
		case err != nil || math.IsNaN(n) || math.Abs(n) > 1<<53:
			return nil, c.template.Errorf(v.Line, "%s is %.40q: it must be a number", path, v.ShownText())
		case kind == "number":
			return n, nil
		case n != math.Trunc(n):
			return nil, c.template.Errorf(v.Line, "%s is %.40q: it must be a whole number", path, v.ShownText())
		}
		return int64(n), nil
	}
	return v.Text, nil
}

func (c *converter) convertList(path, element string, v *cloudformation.Value) ([]any, error) {
	list := []any{}
	for i, item := range v.Items {
		value, err := c.convertValue(path+"["+strconv.Itoa(i)+"]", element, item)
		if err != nil {
			return nil, err
		}
		list = append(list, value)
	}
	return list, nil
}

// convertMap keeps the user's keys as they are.
func (c *converter) convertMap(path string, v *cloudformation.Value) (object, error) {
	m := object{}
	for _, member := range v.Members {
		value, err := c.convertValue(path+"."+member.Key, "", member.Value)
		if err != nil {
			return nil, err
		}
		if value != nil {
			m[member.Key] = value
		}
	}
	return m, nil
}

func (c *converter) convertObject(path, shape string, v *cloudformation.Value) (object, error) {
	properties, o := propertiesOf(shape), object{}
	for _, m := range v.Members {
		// For years CloudFormation took the API's spelling too.
		i := slices.IndexFunc(properties, func(p property) bool { return strings.EqualFold(p.name, m.Key) })
		if i < 0 {
			if err := c.skipUnknown(path, properties, v, m); err != nil {
				return nil, err
			}
			continue
		}
		p, given := properties[i], m.Value
		if p.kind == "unused" || p.kind == "unsupported" {
			c.noteDropped(path, p, m.Line)
			continue
		}
		if p.name == "Tags" && given.Kind == cloudformation.List {
			given = tagsAsMap(given)
		}
		// An empty default is how templates say "not set".
		if p.optional && given.Kind == cloudformation.Scalar && given.Text == "" {
			continue
		}
		before, affectsJobs := len(c.missing), c.affectsJobs
		c.affectsJobs = affectsJobs && !p.optional
		value, err := c.convertValue(path+"."+p.name, p.kind, given)
		c.affectsJobs = affectsJobs
		if err != nil {
			return nil, err
		}
		if p.optional && len(c.missing) > before {
			c.missing = c.missing[:before]
			c.noteDropped(path, p, m.Line)
			// A map keeps its other entries.
			if p.kind != "map" {
				continue
			}
		}
		if value != nil {
			o[p.apiName()] = value
		}
	}
	return o, nil
}

// maxTypos is the distance up to which an unknown property is taken for a misspelling.
const maxTypos = 2

// skipUnknown warns of a member m of v that is none of the properties, since AWS may have added it. It
// refuses one that looks misspelled, or that jobs might depend on.
func (c *converter) skipUnknown(path string, properties []property, v *cloudformation.Value, m cloudformation.Member) error {
	var names, absent []string
	for _, p := range properties {
		if names = append(names, p.name); v.Get(p.name) == nil {
			absent = append(absent, p.name)
		}
	}
	if meant := sharding.NearestWordWithin(m.Key, absent, maxTypos); meant != "" {
		return c.template.Errorf(m.Line, "%s has no property %.80q; did you mean %s?", path, m.Key, meant)
	}
	if c.affectsJobs {
		slices.Sort(names)
		return c.template.Errorf(m.Line, "%s has no property %.80q; it has: %s", path, m.Key, strings.Join(names, ", "))
	}
	c.warnings = append(c.warnings, placeAt(c.template.File, m.Line,
		finding.AWSSettingIgnored.New(path+"."+m.Key, fmt.Sprintf("%s has the property %.80q, which Volley does not know: it is left out", path, m.Key))))
	return nil
}

// tagsAsMap converts the list of Key and Value that other types of resources have. Any other list stays as it is.
func tagsAsMap(list *cloudformation.Value) *cloudformation.Value {
	tags := &cloudformation.Value{Kind: cloudformation.Map, Line: list.Line}
	for _, item := range list.Items {
		key, value := item.Get("Key"), item.Get("Value")
		if key == nil || key.Kind != cloudformation.Scalar || key.Secret || value == nil {
			return list
		}
		tags.Members = append(tags.Members, cloudformation.Member{Key: key.Text, Line: key.Line, Value: value})
	}
	return tags
}
