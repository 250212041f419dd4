// SPDX-License-Identifier: Apache-2.0

package awsstack

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/aws/cloudformation"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// wanted is a resource as the template wants it.
type wanted struct {
	*cloudformation.Resource
	kind *resourceType
	name string
	// request creates it.
	request object
	tags    object
	// hash is that of the request without its tags, which change by calls of their own.
	hash string
	// retain and retainReplaced are DeletionPolicy and UpdateReplacePolicy.
	retain, retainReplaced bool
	// keepRevisions is SkipDeregisterOnUpdate.
	keepRevisions bool
	dropped       []string
	warnings      []*volleyv1.Finding
	// effect is Change.Effect.
	effect string
	// missing is what the request lacks. If it lacks anything, the other fields may be incomplete.
	missing []missingValue
}

// evaluateResource needs the attributes of the resources that r refers to.
func evaluateResource(t *cloudformation.Template, e *cloudformation.Evaluator, stack string, revealSecrets bool, r *cloudformation.Resource) (*wanted, error) {
	w := &wanted{Resource: r, kind: resourceTypes[typeRank(r.Type)], request: object{}}
	c := &converter{template: t, revealSecrets: revealSecrets, affectsJobs: w.kind.kind == awsid.JobDefinition}
	properties, err := e.Evaluate(r.Body.Get("Properties"))
	if err != nil {
		return nil, err
	}
	if err := w.convertProperties(c, e, w.kind.shape, properties); err != nil {
		return nil, err
	}

	// These are for CloudFormation, not for the API.
	retention, _ := w.request["resourceRetentionPolicy"].(object)
	w.keepRevisions = retention["skipDeregisterOnUpdate"] == true
	delete(w.request, "resourceRetentionPolicy")
	delete(w.request, "replaceComputeEnvironment")

	// Clients need a type, even where nothing is launched.
	if resources, given := w.request["computeResources"].(object); given && resources["type"] == nil {
		resources["type"] = "EC2"
	}
	// Templates in use have "Container".
	if kind, given := w.request["type"].(string); given && w.kind.kind == awsid.JobDefinition {
		w.request["type"] = strings.ToLower(kind)
	}
	nameMember := property{name: w.kind.nameProperty}.apiName()
	if w.name, _ = w.request[nameMember].(string); w.name == "" {
		w.name = generatedName(stack, r.ID)
		w.request[nameMember] = w.name
	}
	w.tags, _ = w.request["tags"].(object)
	untagged := maps.Clone(w.request)
	delete(untagged, "tags")
	data, err := json.Marshal(untagged)
	w.hash = shortHash(data)
	return w, err
}

// convertProperties fills in the request, the policies, and what the converter has noted.
func (w *wanted) convertProperties(c *converter, e *cloudformation.Evaluator, shape string, properties *cloudformation.Value) error {
	condition, err := e.Condition(w.Body)
	if err != nil {
		return err
	}
	c.noteMissing(w.ID+".Condition", condition)
	if properties.Kind != cloudformation.None {
		request, err := c.convertValue(w.ID, shape, properties)
		if err != nil {
			return err
		}
		if request, ok := request.(object); ok {
			w.request = request
		}
	}
	if w.retain, err = evaluateRetain(c, e, w.Resource, "DeletionPolicy"); err != nil {
		return err
	}
	if w.retainReplaced, err = evaluateRetain(c, e, w.Resource, "UpdateReplacePolicy"); err != nil {
		return err
	}
	w.missing, w.dropped, w.warnings = c.missing, c.dropped, c.warnings
	return nil
}

func evaluateRetain(c *converter, e *cloudformation.Evaluator, r *cloudformation.Resource, attribute string) (bool, error) {
	policy, err := e.Evaluate(r.Body.Get(attribute))
	if err != nil {
		return false, err
	}
	c.noteMissing(r.ID+"."+attribute, policy)
	if policy.Kind != cloudformation.None && policy.Kind != cloudformation.Unknown && !slices.Contains([]string{"Delete", "Retain", "RetainExceptOnCreate"}, policy.Text) {
		return false, c.template.Errorf(policy.Line, "%s.%s is %.40q: it must be Delete or Retain", r.ID, attribute, policy.ShownText())
	}
	return strings.HasPrefix(policy.Text, "Retain"), nil
}

// tagChanges returns what makes the live tags those of the template. fromTemplate has the keys that an earlier apply has set.
func (w *wanted) tagChanges(live object, fromTemplate []string) (add object, remove []string) {
	add = object{}
	for key, value := range w.tags {
		if live[key] != value {
			add[key] = value
		}
	}
	for _, key := range fromTemplate {
		if w.tags[key] == nil && live[key] != nil {
			remove = append(remove, key)
		}
	}
	return add, remove
}

// maxNameLength is that of AWS Batch for all types.
const maxNameLength = 128

// generatedName is the name of a resource that has none in the template. Unlike CloudFormation's it is the same every time.
func generatedName(stack, id string) string {
	name := stack + "-" + id
	if len(name) <= maxNameLength {
		return name
	}
	hash := shortHash([]byte(name))
	return fmt.Sprintf("%.*s-%s", maxNameLength-len(hash)-1, name, hash)
}

func shortHash(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:12])
}
