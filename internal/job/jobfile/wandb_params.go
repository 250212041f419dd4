// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/sharding"
)

// wandbDistributions has the distributions of W&B. Those that begin with q_ round the one without it.
var wandbDistributions = []string{
	"constant", "categorical", "categorical_w_probabilities", "int_uniform", "uniform", "q_uniform", "log_uniform", "log_uniform_values",
	"q_log_uniform", "q_log_uniform_values", "inv_log_uniform", "inv_log_uniform_values", "normal", "q_normal", "log_normal", "q_log_normal", "beta", "q_beta",
}

// wandbParams makes sweep.params from the `parameters` of a sweep file of W&B.
type wandbParams struct {
	*decoder
	isGrid bool
	params *node
	groups []string // see WandbAgent
	// unread has the keys of the current parameter that nothing has taken yet, and path is its path.
	unread *node
	path   string
}

// addGroup adds the parameters of a mapping, with a prefix before their names.
func (w *wandbParams) addGroup(group *node, path, prefix string) {
	if len(group.entries) == 0 {
		w.errorf(group, path, "", "%s must be a mapping with at least one parameter", path)
	}
	for _, e := range group.entries {
		name, nested := textAt(e.key, prefix+e.key.text), e.val.get("parameters")
		w.path = keyPath(path, e.key.text)
		switch {
		case nested != nil:
			w.groups = append(w.groups, name.text)
			w.addGroup(nested, keyPath(w.path, "parameters"), name.text+".")
		case e.val.kind != kindMap:
			w.errorf(e.key, w.path, "such as {value: 3} or {values: [1, 2]}", "%s must be a mapping, not %s", w.path, e.val.describe())
		default:
			name.isLiteral, w.unread = true, asPyYAML(e.val.clone())
			w.params.entries = append(w.params.entries, entry{name, w.translateParam()})
			w.unread.takeKeys("desc", "description")
			for _, key := range w.unread.keys() {
				w.warn(key.location(), finding.WandbKeyDiffers.New(keyPath(w.path, key.text), keyPath(w.path, key.text)+" is ignored"))
			}
		}
	}
}

// takeKey returns the value of a key of the current parameter, or nil.
func (w *wandbParams) takeKey(key string) *node { return w.unread.takeKeys(key).get(key) }

// takeNumber is takeKey with a default.
func (w *wandbParams) takeNumber(key string, otherwise float64) *node {
	n := cmp.Or(w.takeKey(key), numberAt(w.unread, otherwise))
	if n.kind == kindString { // a file that PyYAML has written may quote 1e-4
		n.resolve(n.text)
	}
	w.number(n, keyPath(w.path, key))
	return n
}

// translateParam returns the current parameter as a job file has it. After an error the result is of no use.
func (w *wandbParams) translateParam() *node {
	name, n := "", w.takeKey("distribution")
	if n != nil {
		var ok bool
		if name, ok = oneOf(w.decoder, n, keyPath(w.path, "distribution"), true, wandbDistributions, wandbDistributions); !ok {
			return n
		}
	}
	switch {
	case w.unread.entry("value") != nil:
		return listAt(w.unread, w.takeKey("value"))
	case w.unread.entry("values") != nil:
		return w.translateValues()
	}
	name, isRounded := strings.CutPrefix(name, "q_")
	form, first, second := w.translateDistribution(name)
	axis := mappingWith(form, listAt(w.unread, first, second))
	if isRounded {
		axis.set("multipleOf", w.takeNumber("q", 1))
	}
	switch {
	case !w.isGrid || form == "int" || form == "":
	case form == "float" && isRounded:
		return w.listSteps(first, second, axis.get("multipleOf"))
	default:
		w.errorf(w.unread, w.path, "list its `values`, or write `method: random`", "%s: a grid takes values, int_uniform and q_uniform only", w.path)
	}
	return axis
}

// translateDistribution returns a key of axisFields and its two numbers. An empty name is told from the bounds.
func (w *wandbParams) translateDistribution(name string) (form string, first, second *node) {
	switch name {
	case "normal":
		return "normal", w.takeNumber("mu", 0), w.takeNumber("sigma", 1)
	case "log_normal":
		return "logNormal", w.takeNumber("mu", 0), w.takeNumber("sigma", 1)
	case "beta":
		return "beta", w.takeNumber("a", 1), w.takeNumber("b", 1)
	}
	if w.unread.get("min") == nil || w.unread.get("max") == nil || name != "" && !strings.Contains(name, "uniform") {
		w.errorf(w.unread, w.path, "", "%s needs `value` or `values`, or `min` and `max` for a uniform distribution", w.path)
		return "", w.unread, w.unread
	}
	low, high := w.takeNumber("min", 0), w.takeNumber("max", 0)
	switch {
	case name == "int_uniform", name == "" && low.kind == kindInt && high.kind == kindInt:
		return "int", low, high
	case name == "log_uniform":
		return "log", w.powerOfE(low, 1), w.powerOfE(high, 1)
	case name == "inv_log_uniform":
		return "log", w.powerOfE(high, -1), w.powerOfE(low, -1)
	case strings.HasSuffix(name, "_values"): // the inverse of a log-uniform number is log-uniform too
		return "log", low, high
	}
	return "float", low, high
}

// powerOfE returns a bound that is given as a natural logarithm.
func (w *wandbParams) powerOfE(exponent *node, sign float64) *node {
	const hint = "the distributions that end in _values take the bounds themselves"
	f, _ := exponent.float64()
	switch {
	case math.IsInf(math.Exp(math.Abs(f)), 0):
		w.errorf(exponent, w.path, hint, "%s: %s is too large for an exponent of e", w.path, exponent.describe())
	case 0 < f && f <= 0.01:
		w.warn(exponent.location(), finding.RangeMisread.NewWithRemedy(w.path, w.path+": the bound "+exponent.describe()+" is an exponent of e, and means about 1", hint))
	}
	return numberAt(exponent, math.Exp(sign*f))
}

// translateValues lists each value once, with the sum of its probabilities.
func (w *wandbParams) translateValues() *node {
	list, probabilities := w.takeKey("values"), w.takeKey("probabilities")
	items, _ := w.list(list, keyPath(w.path, "values"), "values")
	if probabilities != nil && len(probabilities.items) != len(items) {
		w.errorf(probabilities, w.path, "", "%s has %d values and %d probabilities", w.path, len(items), len(probabilities.items))
		return list
	}
	values, indexOf := listAt(list), map[sharding.Value]int{}
	var weights []float64
	for i, item := range items {
		weight := 1.0
		if probabilities != nil {
			weight, _ = w.number(probabilities.items[i], indexPath(keyPath(w.path, "probabilities"), i))
		}
		v, _ := readParamValue(w.decoder, item, indexPath(keyPath(w.path, "values"), i))
		key := sharding.ValueOf(v).Canonical()
		if at, ok := indexOf[key]; ok {
			weights[at] += weight
		} else if weight != 0 {
			indexOf[key], values.items, weights = len(weights), append(values.items, item), append(weights, weight)
		}
	}
	axis := mappingWith("values", values)
	if !w.isGrid && slices.ContainsFunc(weights, func(weight float64) bool { return weight != 1 }) {
		numbers := listAt(cmp.Or(probabilities, list))
		for _, weight := range weights {
			numbers.items = append(numbers.items, numberAt(numbers, weight))
		}
		axis.set("weights", numbers)
	}
	return axis
}

// listSteps returns the values of q_uniform in a grid, which W&B ends before the maximum.
func (w *wandbParams) listSteps(from, to, q *node) *node {
	low, _ := from.float64()
	high, _ := to.float64()
	step, _ := q.float64()
	count, values := math.Ceil((high-low)/step), listAt(from)
	if step <= 0 || count > maxListedSteps {
		w.errorf(q, w.path, "", "%s: q must be above 0, and make at most %d values", w.path, maxListedSteps)
		return values
	}
	for i := 0.0; i < count; i++ {
		values.items = append(values.items, numberAt(from, low+float64(i*step)))
	}
	return values
}

// asPyYAML gives the plain scalars of n the meaning that they have for W&B, which reads YAML 1.1. It returns n.
func asPyYAML(n *node) *node {
	for _, item := range n.items {
		asPyYAML(item)
	}
	for _, e := range n.entries {
		asPyYAML(e.val)
	}
	switch word := strings.ToLower(n.text); {
	case n.kind == kindNull:
		n.resolve("null")
	case n.kind != kindString || n.style != stylePlain:
	case word == "yes" || word == "on":
		n.resolve("true")
	case word == "no" || word == "off":
		n.resolve("false")
	case strings.IndexByte(word, '_') > 0 && isFloat(strings.ReplaceAll(strings.TrimPrefix(word, "-"), "_", "")):
		n.resolve(strings.ReplaceAll(word, "_", ""))
	}
	respellAsAgent(n)
	return n
}

// respellAsAgent spells a number or boolean as programs get it from W&B's agent, which keeps only the value: 1e-4 is 0.0001.
func respellAsAgent(n *node) {
	switch integer, isWhole := n.int64(); {
	case n.kind == kindBool:
		n.text = strings.ToLower(n.text)
	case n.kind == kindInt && isWhole && sharding.WrittenNumber(n.text) == "":
		n.text = sharding.IntValue(integer).String()
	case n.kind == kindFloat && !math.IsInf(n.f, 0) && strings.ContainsAny(n.text, "eE"):
		n.text = sharding.FloatValue(n.f).String()
	case n.kind == kindFloat:
		n.text = strings.TrimPrefix(n.text, "+")
	}
}
