// SPDX-License-Identifier: Apache-2.0

package answerstore

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/internal/jobspec"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/job/answername"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	defaultMaxBytes  = 10 << 30
	keysPerDelete    = 1000
	maxCachedJobs    = 1024
	maxDigestsInCall = 64
)

// Engine gives access to the state while this coordinator leads.
type Engine interface {
	View(ctx context.Context, f func(*state.State)) error
	LeadingSince() time.Time
	KeepReceipt(ctx context.Context, response proto.Message)
}

// Service implements AnswerService.
type Service struct {
	volleyv1.UnimplementedAnswerServiceServer

	Engine    Engine
	OpenStore func(context.Context) (objstore.Store, error)

	urlLocks urlLocks

	mu           sync.Mutex
	shelves      map[string]*shelf // by their prefixes
	shelvesSince time.Time         // LeadingSince when they were made: another leader may have changed the store
	reusedJobs   map[uint64]map[uint64]bool
}

// access is what the state says about a call of a worker.
type access struct {
	shelf        *shelf
	written      writtenURLs
	isFresh      bool
	wantsNewLook bool
	lists        crawlLists
	renews       bool // JobSpec.renews_answers
	maxBytes     int64
}

func checkDigests(field string, digests ...[]byte) error {
	if len(digests) > maxDigestsInCall {
		return request.Invalid("%s has %d digests, at most %d are allowed", field, len(digests), maxDigestsInCall)
	}
	for _, digest := range digests {
		if len(digest) != sha256.Size {
			return request.Invalid("%s has %d bytes, want %d", field, len(digest), sha256.Size)
		}
	}
	return nil
}

func (s *Service) openKey(ctx context.Context, key *volleyv1.AnswerKey, job uint64) (access, error) {
	err := checkDigests("key.request", key.GetRequest())
	if err == nil && len(key.GetUrl()) > 0 {
		err = checkDigests("key.url", key.GetUrl())
	}
	if err != nil {
		return access{}, err
	}
	return s.openAccess(ctx, key.GetLimit(), job)
}

func (s *Service) openAccess(ctx context.Context, limitName string, job uint64) (a access, err error) {
	var limitPrefix, prefix string
	err = s.Engine.View(ctx, func(st *state.State) {
		j := st.Job(job)
		limit := st.Limits().Get(limitName)
		if j == nil || limit == nil {
			return
		}
		limitPrefix = formatCluster(st.ClusterID()) + limitName + "/"
		prefix = limitPrefix + formatUser(j.User)
		a.maxBytes = cmp.Or(limit.Limit.GetKeepAnswers().GetMaxBytes(), defaultMaxBytes)
		a.renews = j.Spec.GetRenewsAnswers()
		home := request.HomeOfJob(st, j)
		a.isFresh = state.FreshRunOf(st, j) != 0 || home.FreshRun != 0
		a.lists = listsOf(j)
		a.wantsNewLook = state.WantsNewLook(st, j) || home.WantsNewLook
	})
	if err != nil {
		return a, err
	}
	if prefix == "" {
		return a, status.Errorf(codes.NotFound, "job %d or limit %q is gone", job, request.Clip(limitName))
	}
	a.shelf, err = s.openShelf(ctx, prefix)
	if err != nil {
		return a, err
	}
	a.written = writtenURLs{a.shelf.objects, limitPrefix, &s.urlLocks}
	return a, nil
}

func (s *Service) openShelf(ctx context.Context, prefix string) (*shelf, error) {
	since := s.Engine.LeadingSince()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.shelves == nil || !since.Equal(s.shelvesSince) {
		s.shelves = map[string]*shelf{}
		s.shelvesSince = since
	}
	if s.shelves[prefix] == nil {
		objects, err := s.OpenStore(ctx)
		if err != nil {
			return nil, err
		}
		s.shelves[prefix] = &shelf{objects: objects, prefix: prefix}
	}
	return s.shelves[prefix], nil
}

// TakeAnswer implements AnswerService.
func (s *Service) TakeAnswer(ctx context.Context, req *volleyv1.TakeAnswerRequest) (*volleyv1.TakeAnswerResponse, error) {
	a, err := s.openKey(ctx, req.GetKey(), req.GetCaller().GetJob())
	if err != nil {
		return nil, request.ToStatus(err)
	}
	version, err := a.written.takeVersion(ctx, req.GetKey().GetUrl())
	if err != nil {
		return nil, request.ToStatus(err)
	}
	if req.GetKey().GetIsGet() && a.lists.hasRecordOf(req.GetCaller()) {
		a.isFresh = true
	}
	taken := &volleyv1.TakeAnswerResponse{UrlVersion: version, WantsNewLook: a.wantsNewLook}
	err = a.shelf.withList(ctx, req.GetKey().GetRequest(), func(list *answerList) error {
		position, err := s.chooseAnswer(ctx, list, req, a.isFresh)
		if err != nil || position < 0 {
			return err
		}
		answer, object, err := list.readAnswer(ctx, position)
		if err != nil {
			return err
		}
		if answer.GetUrlVersion() != version {
			return nil
		}
		if a.renews {
			if err := s.dropIfBlamed(ctx, answer, req.GetCaller()); err != nil {
				return err
			}
		}
		taken.Sealed = answer.GetSealed()
		if req.GetKey().GetIsGet() {
			taken.AgeMs = max(0, time.Since(putTimeOf(answer, object)).Milliseconds())
			taken.InSequence = answer.GetInSequence()
			return nil
		}
		answer.Callers = withCaller(answer.GetCallers(), req.GetCaller())
		growth, err := list.writeAnswer(ctx, position, answer)
		a.shelf.size.Add(min(growth, 0))
		return err
	})
	return taken, request.ToStatus(err)
}

// dropIfBlamed empties an answer on which the caller's record has failed, so that the caller buys one in its place.
func (s *Service) dropIfBlamed(ctx context.Context, answer *volleyv1.StoredAnswer, caller *volleyv1.Caller) error {
	isRetry := false
	for _, failed := range answer.GetFailures() {
		reusedByCaller, err := s.findReusedJobs(ctx, caller.GetJob())
		if err != nil {
			return err
		}
		reusedByFailed, err := s.findReusedJobs(ctx, failed.GetJob())
		if err != nil {
			return err
		}
		isRetry = isRetry || triesAgain(caller, failed, reusedByCaller, reusedByFailed)
	}
	if !isRetry {
		return nil
	}
	return s.Engine.View(ctx, func(st *state.State) {
		if j := st.Job(caller.GetJob()); j != nil && isWorthRenewing(j) {
			answer.Sealed = nil
			answer.Failures = nil
		}
	})
}

func (s *Service) chooseAnswer(ctx context.Context, list *answerList, req *volleyv1.TakeAnswerRequest, isFresh bool) (position int, err error) {
	caller := req.GetCaller()
	if len(list.entries) == 0 || req.GetKey().GetIsGet() {
		return list.chooseAnswer(caller, isFresh, func([]*volleyv1.Caller) claim { return unusedAnswer }), nil
	}
	reusedJobs, err := s.findReusedJobs(ctx, caller.GetJob())
	if err != nil {
		return -1, err
	}
	choose := func(st *state.State) {
		isReused := func(c *volleyv1.Caller) bool { return reusedJobs[c.GetJob()] && hasSucceeded(st, c) }
		position = list.chooseAnswer(caller, isFresh, func(earlier []*volleyv1.Caller) claim { return judgeClaim(earlier, caller, isReused) })
	}
	if len(reusedJobs) == 0 {
		choose(nil)
		return position, nil
	}
	err = s.Engine.View(ctx, choose)
	return position, err
}

// findReusedJobs caches listReusedJobs, whose time grows with the job.
func (s *Service) findReusedJobs(ctx context.Context, job uint64) (map[uint64]bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if jobs, isKnown := s.reusedJobs[job]; isKnown {
		return jobs, nil
	}
	var jobs map[uint64]bool
	err := s.Engine.View(ctx, func(st *state.State) {
		if j := st.Job(job); j != nil {
			jobs = listReusedJobs(j)
		}
	})
	if err != nil {
		return nil, err
	}
	if s.reusedJobs == nil || len(s.reusedJobs) == maxCachedJobs {
		s.reusedJobs = map[uint64]map[uint64]bool{}
	}
	s.reusedJobs[job] = jobs
	return jobs, nil
}

// PutAnswer implements AnswerService.
func (s *Service) PutAnswer(ctx context.Context, req *volleyv1.PutAnswerRequest) (*volleyv1.PutAnswerResponse, error) {
	a, err := s.openKey(ctx, req.GetKey(), req.GetCaller().GetJob())
	if err != nil {
		return nil, request.ToStatus(err)
	}
	ctx = context.WithoutCancel(ctx) // the answer is paid for, also if its worker dies now
	hasRoom := a.shelf.measuredSize(ctx)+int64(len(req.GetSealed())) <= a.maxBytes
	err = a.shelf.withList(ctx, req.GetKey().GetRequest(), func(list *answerList) error {
		position := 0
		if !req.GetKey().GetIsGet() {
			position = list.choosePlace(req.GetCaller(), a.isFresh)
		}
		switch {
		case position == maxAnswersToRequest:
			return status.Errorf(codes.ResourceExhausted, "%d answers to this request are kept already", position)
		case position == len(list.entries) && !hasRoom:
			return status.Errorf(codes.ResourceExhausted, "the user's answers have reached their bound of %d bytes", a.maxBytes)
		}
		growth, err := list.writeAnswer(ctx, position, &volleyv1.StoredAnswer{
			Callers: []*volleyv1.Caller{req.GetCaller()}, Sealed: req.GetSealed(), UrlVersion: req.GetUrlVersion(), InSequence: req.GetInSequence(),
		})
		a.shelf.size.Add(growth)
		return err
	})
	return &volleyv1.PutAnswerResponse{}, request.ToStatus(err)
}

// ExpirePages implements AnswerService.
func (s *Service) ExpirePages(ctx context.Context, req *volleyv1.ExpirePagesRequest) (*volleyv1.ExpirePagesResponse, error) {
	if err := checkDigests("urls", req.GetUrls()...); err != nil {
		return nil, err
	}
	a, err := s.openAccess(ctx, req.GetLimit(), req.GetJob())
	if err != nil {
		return nil, request.ToStatus(err)
	}
	ctx = context.WithoutCancel(ctx) // the server may have the write, also if its worker dies now
	for _, url := range req.GetUrls() {
		if err := a.written.noteWrite(ctx, url); err != nil {
			return nil, request.ToStatus(err)
		}
	}
	return &volleyv1.ExpirePagesResponse{}, nil
}

// MarkSequence implements AnswerService.
func (s *Service) MarkSequence(ctx context.Context, req *volleyv1.MarkSequenceRequest) (*volleyv1.MarkSequenceResponse, error) {
	if err := checkDigests("requests", req.GetRequests()...); err != nil {
		return nil, err
	}
	a, err := s.openAccess(ctx, req.GetLimit(), req.GetJob())
	if err != nil {
		return nil, request.ToStatus(err)
	}
	ctx = context.WithoutCancel(ctx) // a worker that dies leaves no half of a sequence
	marked := &volleyv1.MarkSequenceResponse{}
	for position, digest := range req.GetRequests() {
		err := a.shelf.withList(ctx, digest, func(list *answerList) error {
			isChanged, err := list.markSequence(ctx, req.GetInSequence())
			if isChanged {
				marked.Changed = append(marked.Changed, uint32(position))
			}
			return err
		})
		if err != nil {
			return nil, request.ToStatus(err)
		}
	}
	return marked, nil
}

// BlameAnswers implements AnswerService.
func (s *Service) BlameAnswers(ctx context.Context, req *volleyv1.BlameAnswersRequest) (*volleyv1.BlameAnswersResponse, error) {
	if len(req.GetAnswers()) > maxDigestsInCall {
		return nil, request.Invalid("answers has %d, at most %d are allowed", len(req.GetAnswers()), maxDigestsInCall)
	}
	for _, blamed := range req.GetAnswers() {
		a, err := s.openKey(ctx, blamed.GetKey(), req.GetJob())
		if err == nil {
			err = a.shelf.changeAnswer(ctx, blamed.GetKey().GetRequest(), blamed.GetName(), func(answer *volleyv1.StoredAnswer) {
				answer.Failures = withFailure(answer.GetFailures(), req.GetJob(), blamed.GetFailed())
			})
		}
		if err != nil {
			return nil, request.ToStatus(err)
		}
	}
	return &volleyv1.BlameAnswersResponse{}, nil
}

// findOwner returns the part of a key for the user whose answers are to be forgotten, or "" for all users.
func findOwner(ctx context.Context, limit string, allUsers bool) (userPrefix string, _ error) {
	who, err := request.CallerOf(ctx)
	switch {
	case err != nil:
		return "", err
	case !jobspec.LimitRE.MatchString(limit):
		return "", request.Invalid("limit %q: %s", request.Clip(limit), jobspec.LimitNames)
	case !allUsers:
		return formatUser(who.User), nil
	case !who.IsOperator():
		return "", status.Error(codes.PermissionDenied, "only an operator may forget the answers of other users")
	}
	return "", nil
}

// ForgetAnswer implements AnswerService.
func (s *Service) ForgetAnswer(ctx context.Context, req *volleyv1.ForgetAnswerRequest) (*volleyv1.ForgetAnswerResponse, error) {
	owner, err := findOwner(ctx, req.GetLimit(), req.GetAllUsers())
	if err != nil {
		return nil, err
	}
	requestStart, err := answername.Parse(req.GetAnswer())
	if err != nil {
		return nil, request.Invalid("answer %q: %v", request.Clip(req.GetAnswer()), err)
	}
	objects, prefix, err := s.openCluster(ctx)
	if err != nil {
		return nil, request.ToStatus(err)
	}
	prefix += req.GetLimit() + "/"
	if owner != "" {
		prefix += owner + strings.TrimSuffix(formatRequest(requestStart), ".")
	}
	for answers, err := range listByRequest(ctx, objects, prefix) {
		if err != nil {
			return nil, request.ToStatus(err)
		}
		shelfPrefix, digest := parseAnswerKey(answers[0].Key)
		if !bytes.HasPrefix(digest, requestStart) {
			continue
		}
		size, err := s.emptyAnswer(ctx, shelfPrefix, digest, req.GetAnswer())
		if err != nil {
			return nil, request.ToStatus(err)
		}
		if size > 0 {
			gone := &volleyv1.ForgetAnswerResponse{Bytes: size}
			s.Engine.KeepReceipt(ctx, gone) // a second try would not find the answer
			return gone, nil
		}
	}
	return nil, status.Errorf(codes.NotFound, "limit %s keeps no answer %s for you: it was forgotten or replaced, or is another user's", req.GetLimit(), req.GetAnswer())
}

// emptyAnswer returns the bytes that it has removed. The object stays, since the answers to a request have no gaps.
func (s *Service) emptyAnswer(ctx context.Context, shelfPrefix string, digest []byte, name string) (size int64, _ error) {
	shelf, err := s.openShelf(ctx, shelfPrefix)
	if err != nil {
		return 0, err
	}
	err = shelf.changeAnswer(ctx, digest, name, func(answer *volleyv1.StoredAnswer) {
		size = int64(len(answer.GetSealed()))
		answer.Sealed = nil
		answer.Failures = nil
	})
	return size, err
}

// ForgetAnswers implements AnswerService.
func (s *Service) ForgetAnswers(ctx context.Context, req *volleyv1.ForgetAnswersRequest) (*volleyv1.ForgetAnswersResponse, error) {
	owner, err := findOwner(ctx, req.GetLimit(), req.GetAllUsers())
	if err != nil {
		return nil, err
	}
	if req.GetOlderThanMs() < 0 {
		return nil, request.Invalid("older_than_ms is negative")
	}
	objects, prefix, err := s.openCluster(ctx)
	if err != nil {
		return nil, request.ToStatus(err)
	}
	prefix += req.GetLimit() + "/"
	written := writtenURLs{objects, prefix, &s.urlLocks}
	prefix += owner
	deleted, err := deleteAnswers(ctx, objects, prefix, req.GetOlderThanMs())
	if err == nil {
		err = written.deleteNeedless(ctx)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	// Other shelves stay, since their locks keep two callers from taking or replacing one answer.
	maps.DeleteFunc(s.shelves, func(_ string, other *shelf) bool { return strings.HasPrefix(other.prefix, prefix) })
	return deleted, request.ToStatus(err)
}

func deleteAnswers(ctx context.Context, objects objstore.Store, prefix string, olderThanMs int64) (*volleyv1.ForgetAnswersResponse, error) {
	isRecent := func(o objstore.Object) bool { return max(0, time.Since(o.Changed).Milliseconds()) < olderThanMs }
	deleted := &volleyv1.ForgetAnswersResponse{}
	var keys []string
	for answers, err := range listByRequest(ctx, objects, prefix) {
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(answers, isRecent) {
			continue
		}
		for _, o := range answers {
			keys = append(keys, o.Key)
			deleted.Answers++
			deleted.Bytes += o.Size
		}
		if len(keys) >= keysPerDelete {
			if err := objects.Delete(ctx, keys...); err != nil {
				return nil, err
			}
			keys = nil
		}
	}
	return deleted, objects.Delete(ctx, keys...)
}

// MeasureSpace returns what the answers of all users take.
func (s *Service) MeasureSpace(ctx context.Context) (*volleyv1.PlaceSpace, error) {
	objects, prefix, err := s.openCluster(ctx)
	if err != nil {
		return nil, err
	}
	size, err := objstore.SumBytes(ctx, objects, prefix)
	return &volleyv1.PlaceSpace{Areas: []*volleyv1.SpaceArea{{Kind: "answers", Bytes: size}}}, err
}

func (s *Service) openCluster(ctx context.Context) (objects objstore.Store, prefix string, err error) {
	if err := s.Engine.View(ctx, func(st *state.State) { prefix = formatCluster(st.ClusterID()) }); err != nil {
		return nil, "", err
	}
	objects, err = s.OpenStore(ctx)
	return objects, prefix, err
}
