// SPDX-License-Identifier: Apache-2.0

package outputpaths

import (
	"slices"
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestFindCommandFiles(t *testing.T) {
	t.Parallel()
	// > marks a file that is overwritten, ? one that may be an output, and ! one that stays after a failure.
	for script, want := range map[string]string{
		`tr a-z A-Z < {file} > "out/{stem}.txt"`:                ">out/{stem}.txt !{file}",
		`cat {file} >> all/{stem}.txt 2> {stem}.err`:            "!all/{stem}.txt !{file} !{stem}.err",
		`ffmpeg -i {file} out/{stem}.mp3`:                       ">out/{stem}.mp3 !{file}",
		`fit --output=out/{id}.json --log logs/{id}.txt`:        ">out/{id}.json logs/{id}.txt",
		`fit --resume run/{id}.pt ckpt/{id}.pt emb/{id}.pt`:     "?!run/{id}.pt ?!ckpt/{id}.pt ?emb/{id}.pt",
		`mkdir -p by/{host} && cp {file} by/{host}`:             "by/{host} ?{file}",
		`fit {id} | tee a/{id} | tee -a b/{id}`:                 ">a/{id} ?{id} !b/{id}",
		`sh -c 'fit > out/{id}.txt'`:                            ">out/{id}.txt",
		`fit > $OUT/{id}.txt`:                                   "",
		`[ -f {ref}.fa ] || get > {ref}.fa; align {ref}.fa`:     "{ref}.fa",
		`sort {file} > sorted.txt`:                              ">sorted.txt ?{file}",
		`sort {file} > scratch.txt; uniq scratch.txt`:           ">scratch.txt ?{file}",
		`flock 9; sort {file} > one.txt; uniq one.txt`:          "?{file}",
		`[ -e {id}.txt ] || fit >> {id}.txt`:                    "{id}.txt",
		`curl -LC - -o {id}.zip; wget -c -O {id}.tar`:           "?!{id}.zip ?!{id}.tar",
		`curl -c jar -o {id}.zip`:                               "?{id}.zip",
		`fit --resume --out {id}.csv`:                           ">!{id}.csv",
		`if has {id}; then echo {name} > found.txt; fi`:         "?{id} !{name}",
		`date > started.txt; fit {id} > run.log`:                "?{id}",
		"#!/usr/bin/env python3\nprint('out/{id}.txt' > 'a.b')": "",
	} {
		var got []string
		for _, f := range FindCommandFiles(&volleyv1.JobSpec{Run: script}).Files {
			marks := map[bool]string{true: ">"}[f.IsOverwritten()] + map[bool]string{true: "?"}[f.MayBeOutput()] + map[bool]string{true: "!"}[!f.MayBeLeftUnfinished()]
			got = append(got, marks+f.String())
		}
		wanted := strings.Fields(want)
		slices.Sort(got)
		slices.Sort(wanted)
		if !slices.Equal(got, wanted) {
			t.Errorf("%s: got %q, want %q", script, got, wanted)
		}
	}
}

func TestGuessCommandFiles(t *testing.T) {
	t.Parallel()
	getenv := func(name string) string { return map[string]string{"OUT": "/results"}[name] }
	for script, want := range map[string]string{
		`cd out && fit {id}.a`:                "out/{id}.a",
		`(cd out; fit {id}.a) > {id}.b`:       "out/{id}.a {id}.b",
		`fit $OUT/{id}.a $UNSET/{id}.b`:       "/results/{id}.a",
		`top=$PWD; cd out; fit "$top"/{id}.a`: "/work/{id}.a",
		`OUT=$(mktemp -d); fit ${OUT}/{id}.a`: "",
	} {
		var got []string
		for _, f := range GuessCommandFiles(&volleyv1.JobSpec{Run: script, Workdir: "/work"}, getenv) {
			if f.HasPlaceholder() {
				got = append(got, f.String())
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %q, want %q", script, got, want)
		}
	}
}
