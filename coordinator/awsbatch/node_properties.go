// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// Bounds of a multi-node job, as in the native API.
const (
	maxNodes      = 4096
	maxNodeRanges = 64
)

// nodeProperties describes a multi-node job. It is never changed: methods return copies.
type nodeProperties struct {
	NumNodes            int         `json:"numNodes"`
	MainNode            int         `json:"mainNode"`
	NodeRangeProperties []nodeRange `json:"nodeRangeProperties"`
}

type nodeRange struct {
	TargetNodes                  string                        `json:"targetNodes"`
	Container                    *containerProperties          `json:"container,omitzero"`
	EcsProperties                *ecsProperties                `json:"ecsProperties,omitzero"`
	EksProperties                jsonObject                    `json:"eksProperties,omitzero"`
	InstanceTypes                []string                      `json:"instanceTypes,omitzero"`
	ConsumableResourceProperties *consumableResourceProperties `json:"consumableResourceProperties,omitzero"`
}

type nodeOverrides struct {
	NumNodes              *int                `json:"numNodes,omitzero"`
	NodePropertyOverrides []nodeRangeOverride `json:"nodePropertyOverrides,omitzero"`
}

type nodeRangeOverride struct {
	TargetNodes                          string                        `json:"targetNodes"`
	ContainerOverrides                   *containerOverrides           `json:"containerOverrides,omitzero"`
	EcsPropertiesOverride                *ecsPropertiesOverride        `json:"ecsPropertiesOverride,omitzero"`
	EksPropertiesOverride                jsonObject                    `json:"eksPropertiesOverride,omitzero"`
	InstanceTypes                        []string                      `json:"instanceTypes,omitzero"`
	ConsumableResourcePropertiesOverride *consumableResourceProperties `json:"consumableResourcePropertiesOverride,omitzero"`
}

// nodeSpan is the nodes from first up to, but without, end. index is the position of their range.
type nodeSpan struct{ first, end, index int }

// parseTargetNodes reads "a:b" with both included, ":b", "a:", ":" and "a".
func parseTargetNodes(text string, nodes int) (nodeSpan, error) {
	from, to, isRange := strings.Cut(strings.TrimSpace(text), ":")
	if !isRange {
		to = from
	}
	first, err := strconv.ParseUint(cmp.Or(from, "0"), 10, 31)
	last, errLast := strconv.ParseUint(cmp.Or(to, strconv.Itoa(nodes-1)), 10, 31)
	switch {
	case err != nil || errLast != nil || !isRange && from == "":
		return nodeSpan{}, clientError("targetNodes %.40q is not a range of nodes such as 0:3, 2:, :3 or 0", text)
	case int(max(first, last)) >= nodes:
		return nodeSpan{}, clientError("targetNodes %.40q goes beyond the last node, which is %d", text, nodes-1)
	case first > last:
		return nodeSpan{}, clientError("targetNodes %.40q ends before it begins", text)
	}
	return nodeSpan{first: int(first), end: int(last) + 1}, nil
}

// nodeSpans validates the ranges, and returns runs of nodes that have the same range, in the order of the nodes.
// Where ranges overlap the narrowest counts, and of equally wide ones the last.
func (p *nodeProperties) nodeSpans() ([]nodeSpan, error) {
	switch {
	case p.NumNodes < 1 || p.NumNodes > maxNodes:
		return nil, clientError("numNodes must be between 1 and %d, got %d", maxNodes, p.NumNodes)
	case p.MainNode < 0 || p.MainNode >= p.NumNodes:
		return nil, clientError("mainNode %d must be less than numNodes, which is %d, and not negative", p.MainNode, p.NumNodes)
	case len(p.NodeRangeProperties) > maxNodeRanges:
		return nil, clientError("nodeRangeProperties has %d ranges, at most %d are allowed", len(p.NodeRangeProperties), maxNodeRanges)
	}
	owners := make([]nodeSpan, p.NumNodes)
	for i, r := range p.NodeRangeProperties {
		s, err := parseTargetNodes(r.TargetNodes, p.NumNodes)
		if err != nil {
			return nil, err
		}
		s.index = i
		for node := s.first; node < s.end; node++ {
			if o := owners[node]; o.end == 0 || s.end-s.first <= o.end-o.first {
				owners[node] = s
			}
		}
	}
	var spans []nodeSpan
	for node, o := range owners {
		switch {
		case o.end == 0:
			return nil, clientError("nodeRangeProperties must cover all nodes, but no targetNodes has node %d", node)
		case node > 0 && owners[node-1].index == o.index:
			spans[len(spans)-1].end++
		default:
			spans = append(spans, nodeSpan{first: node, end: node + 1, index: o.index})
		}
	}
	return spans, nil
}

// rangeOf returns the range that applies to a node, or nil.
func (p *nodeProperties) rangeOf(node int) *nodeRange {
	spans, _ := p.nodeSpans() // invalid properties have no nodes
	for _, s := range spans {
		if s.first <= node && node < s.end {
			return &p.NodeRangeProperties[s.index]
		}
	}
	return nil
}

// withOverrides returns the properties of a job. o may be nil.
func (p *nodeProperties) withOverrides(o *nodeOverrides) (*nodeProperties, error) {
	if o == nil {
		return p, nil
	}
	if n := len(o.NodePropertyOverrides); n > maxNodeRanges {
		return nil, clientError("nodePropertyOverrides has %d ranges, at most %d are allowed", n, maxNodeRanges)
	}
	out := &nodeProperties{NumNodes: p.NumNodes, MainNode: p.MainNode, NodeRangeProperties: slices.Clone(p.NodeRangeProperties)}
	if o.NumNodes != nil && *o.NumNodes != p.NumNodes {
		if !slices.ContainsFunc(p.NodeRangeProperties, func(r nodeRange) bool { return strings.HasSuffix(strings.TrimSpace(r.TargetNodes), ":") }) {
			return nil, clientError("nodeOverrides.numNodes needs a job definition with a node range that has an open end, such as 1:")
		}
		out.NumNodes = *o.NumNodes
	}
	for _, over := range o.NodePropertyOverrides {
		ranges, err := out.rangesWithin(over.TargetNodes)
		if err != nil {
			return nil, err
		}
		for _, i := range ranges {
			if out.NodeRangeProperties[i], err = out.NodeRangeProperties[i].withOverrides(&over); err != nil {
				return nil, err
			}
		}
	}
	return out, nil
}

// rangesWithin returns the positions of the ranges that have the target nodes and no others. If a range has
// nodes on both sides, it first rewrites the ranges so that none does; p must be the caller's own.
func (p *nodeProperties) rangesWithin(targetNodes string) ([]int, error) {
	spans, err := p.nodeSpans()
	if err != nil {
		return nil, err
	}
	target, err := parseTargetNodes(targetNodes, p.NumNodes)
	if err != nil {
		return nil, err
	}
	var pieces []nodeRange
	var inside, outside, piecesInside []int
	for _, s := range spans {
		cuts := []int{s.first, min(max(target.first, s.first), s.end), min(max(target.end, s.first), s.end), s.end}
		for i := range 3 {
			if cuts[i] == cuts[i+1] {
				continue
			}
			if i == 1 {
				inside, piecesInside = append(inside, s.index), append(piecesInside, len(pieces))
			} else {
				outside = append(outside, s.index)
			}
			piece := p.NodeRangeProperties[s.index]
			piece.TargetNodes = strconv.Itoa(cuts[i]) + ":" + strconv.Itoa(cuts[i+1]-1)
			pieces = append(pieces, piece)
		}
	}
	if slices.ContainsFunc(inside, func(i int) bool { return slices.Contains(outside, i) }) {
		p.NodeRangeProperties = pieces
		return piecesInside, nil
	}
	slices.Sort(inside)
	return slices.Compact(inside), nil
}

func (r nodeRange) withOverrides(o *nodeRangeOverride) (_ nodeRange, err error) {
	switch {
	case o.ContainerOverrides != nil && r.Container == nil:
		return r, clientError("containerOverrides cannot be used for the nodes %.40q, which have no container", o.TargetNodes)
	case o.EcsPropertiesOverride != nil && r.EcsProperties == nil:
		return r, clientError("ecsPropertiesOverride cannot be used for the nodes %.40q, which have no ecsProperties", o.TargetNodes)
	case len(o.EksPropertiesOverride) > 0 && r.EksProperties == nil:
		return r, clientError("eksPropertiesOverride cannot be used for the nodes %.40q, which have no eksProperties", o.TargetNodes)
	}
	if o.InstanceTypes != nil {
		r.InstanceTypes = o.InstanceTypes
	}
	r.ConsumableResourceProperties = cmp.Or(o.ConsumableResourcePropertiesOverride, r.ConsumableResourceProperties)
	r.Container = r.Container.withOverrides(o.ContainerOverrides)
	r.EcsProperties, err = r.EcsProperties.withOverrides(o.EcsPropertiesOverride)
	return r, err
}

// firstContainer returns the container of the nodes, or the first of several. It is nil if they have none.
func (r nodeRange) firstContainer() *containerProperties {
	if r.EcsProperties != nil {
		if list, err := r.EcsProperties.containers(); err == nil {
			return list[0]
		}
	}
	return r.Container
}
