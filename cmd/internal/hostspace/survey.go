// SPDX-License-Identifier: Apache-2.0

package hostspace

import (
	"context"
	"crypto/sha256"
	_ "embed" // for the script
	"encoding/base64"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

//go:embed survey.sh
var surveyFunctions string

const (
	// loginsAtOnce stays below the MaxStartups of a jump host.
	loginsAtOnce = 8
	// measurePatience bounds the wait for all hosts together.
	measurePatience = 20 * time.Second
)

// The kinds of items that have rules of their own. The others are pilots and task-files.
const (
	kindState     = "state"
	kindProgram   = "program"
	kindCache     = "cache"
	kindNote      = "note"
	kindWorker    = "worker"
	kindTemporary = "temporary"
	kindLocks     = "locks"
	kindDigests   = "digests"
)

// The statuses of items.
const (
	// statusLive is that of a state that has not been recalled, and of anything else that a worker uses.
	statusLive = "live"
	// statusLeft is that of a folder with files that tasks have left.
	statusLeft = "left"
	// statusForeign is that of a folder that cannot be listed, or has entries that Volley does not make. It always stays.
	statusForeign = "foreign"
)

// Owner says whose an item is.
type Owner string

// What earlier releases have left counts as Shared, except for states.
const (
	ThisProject  Owner = "this"
	OtherProject Owner = "other"
	Shared       Owner = "shared"
)

// Item is a file or folder of Volley's on a host.
type Item struct {
	Kind, Path string
	Owner      Owner
	// Bytes is 0 unless it comes from Measure.
	Bytes int64

	project, status string
}

// Survey is what a host has, unless Err is set.
type Survey struct {
	Host  Host
	Err   error
	Items []Item
	// processes has the ids of all the user's processes of Volley, and poolProcesses those that were not started by hand.
	processes, poolProcesses []string
}

// Measure returns a survey for each host.
func Measure(ctx context.Context, hosts []Host, p Project) []Survey {
	ctx, cancel := WithPatience(ctx, measurePatience)
	defer cancel()
	return surveyHosts(ctx, hosts, p, "with_sizes=yes; survey_host")
}

func surveyHosts(ctx context.Context, hosts []Host, p Project, call string) []Survey {
	surveys := make([]Survey, len(hosts))
	var logins errgroup.Group
	logins.SetLimit(loginsAtOnce)
	for i, h := range hosts {
		logins.Go(func() error {
			answers, err := h.RunScript(ctx, surveyFunctions+call)
			surveys[i] = parseSurvey(answers)
			surveys[i].Host = h
			surveys[i].Err = err
			return nil
		})
	}
	_ = logins.Wait() // the errors are in surveys
	setOwners(surveys, p)
	return surveys
}

func parseSurvey(answers []string) (s Survey) {
	const wordsOfItem = 6
	for _, answer := range answers {
		switch words := strings.SplitN(answer, "\t", wordsOfItem); {
		case words[0] == "pool-process":
			s.poolProcesses = append(s.poolProcesses, words[1:]...)
			s.processes = append(s.processes, words[1:]...)
		case words[0] == "process":
			s.processes = append(s.processes, words[1:]...)
		case len(words) == wordsOfItem:
			kibibytes, _ := strconv.ParseInt(words[4], 10, 64) // it may have gone meanwhile
			s.Items = addItem(s.Items, Item{Kind: words[1], project: words[2], status: words[3], Bytes: kibibytes << 10, Path: path.Clean(words[5])})
		}
	}
	return s
}

// addItem makes a path shared if several projects name it.
func addItem(items []Item, item Item) []Item {
	if item.Kind == kindState && item.project != "" {
		certificate, _ := base64.StdEncoding.DecodeString(item.project) // a damaged one is nobody's
		item.project = ProjectID(sha256.Sum256(certificate))
	}
	i := slices.IndexFunc(items, func(known Item) bool { return known.Path == item.Path })
	if i < 0 {
		return append(items, item)
	}
	if items[i].project != item.project {
		items[i].project = ""
	}
	return items
}

func setOwners(surveys []Survey, p Project) {
	for _, s := range surveys {
		if i := slices.IndexFunc(s.Items, func(item Item) bool { return item.Path == p.MovedTo && item.status == statusLive }); i >= 0 {
			p.ID = s.Items[i].project // the copy on this machine may be from before the first worker
		}
	}
	for _, s := range surveys {
		for i, item := range s.Items {
			s.Items[i].Owner = ownerOf(item, p)
		}
	}
}

func ownerOf(item Item, p Project) Owner {
	switch {
	case item.project != "" && item.project == p.ID:
		return ThisProject
	case item.project != "":
		return OtherProject
	case item.Kind != kindState:
		return Shared
	case item.Path == p.MovedTo, strings.HasPrefix(path.Base(item.Path), p.StateName): // it has never had a worker
		return ThisProject
	}
	return OtherProject
}
