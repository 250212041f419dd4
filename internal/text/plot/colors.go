// SPDX-License-Identifier: Apache-2.0

package plot

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
)

const (
	// The CSS classes shade0 to shade6 go from low numbers to high ones, and c0 to c8 tell texts apart.
	shades     = 7
	textColors = 9
	// AbsentClass is that of a trial without the parameter, and OtherClass that of texts for which no colour is left.
	AbsentClass = "absent"
	OtherClass  = "c9"
)

// LegendEntry says what a CSS class stands for.
type LegendEntry struct{ Class, Label string }

// RankClass returns the CSS class of the trial at a position from 0: rank0 for the best, to rank6.
func RankClass(position, trials int) string { return fmt.Sprint("rank", (6*position+trials-1)/trials) }

// ColorByParam returns a CSS class for each value of a parameter, which are those of the best trial first. Empty: it has none.
// The legend leaves out AbsentClass and OtherClass.
func ColorByParam(texts []string) (classes []string, legend []LegendEntry) {
	present := slices.DeleteFunc(slices.Clone(texts), func(text string) bool { return text == "" })
	colorValues := colorNumbers
	if len(present) == 0 || slices.ContainsFunc(present, isText) {
		colorValues = colorTexts
	}
	classOf, legend := colorValues(present)
	classOf[""] = AbsentClass
	for _, text := range texts {
		classes = append(classes, cmp.Or(classOf[text], OtherClass))
	}
	return classes, legend
}

func isText(text string) bool {
	v, err := strconv.ParseFloat(text, 64)
	return err != nil || !isFinite(v)
}

// colorTexts gives the colours to the first texts, but by the alphabet, so that they stay when the ranking changes.
func colorTexts(texts []string) (classOf map[string]string, legend []LegendEntry) {
	classOf = map[string]string{}
	for _, text := range texts {
		if len(classOf) < textColors {
			classOf[text] = ""
		}
	}
	for i, text := range slices.Sorted(maps.Keys(classOf)) {
		classOf[text] = fmt.Sprint("c", i)
		legend = append(legend, LegendEntry{classOf[text], text})
	}
	return classOf, legend
}

// colorNumbers divides the parameter's axis into equal parts. So each of a few values gets a shade of its own, and a
// parameter that spans powers of ten gets all shades.
func colorNumbers(texts []string) (classOf map[string]string, legend []LegendEntry) {
	a, values := paramAxis("", texts)
	classOf = map[string]string{}
	var members [shades][]float64
	for i, text := range texts {
		shade := min(int(shades*(a.positionOf(values[i])-margin)/(1-2*margin)), shades-1)
		classOf[text] = fmt.Sprint("shade", shade)
		number, _ := strconv.ParseFloat(text, 64) // none is text
		members[shade] = append(members[shade], number)
	}
	var bounds []float64
	for shade, numbers := range members {
		if len(numbers) > 0 {
			bounds = append(bounds, slices.Min(numbers), slices.Max(numbers))
			legend = append(legend, LegendEntry{Class: fmt.Sprint("shade", shade)})
		}
	}
	labels := LabelNumbers(bounds, 3)
	for i, v := range bounds {
		if whole := int(v); float64(whole) == v && len(strconv.Itoa(whole)) < maxLabel {
			labels[i] = strconv.Itoa(whole) // a batch of 1024 is not one of 1.02e+03
		}
	}
	for i := range legend {
		legend[i].Label = labels[2*i]
		if labels[2*i+1] != labels[2*i] {
			legend[i].Label += " – " + labels[2*i+1]
		}
	}
	return classOf, legend
}
