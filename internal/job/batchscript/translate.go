// SPDX-License-Identifier: Apache-2.0

package batchscript

// translate names the directives of another scheduler as untranslated.
func translate(script Script, directives []directive) (Script, error) {
	for _, d := range directives {
		script.Untranslated = append(script.Untranslated, d.prefix+d.text)
	}
	return script, nil
}
