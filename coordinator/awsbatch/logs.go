// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	// A page has at most this many events and bytes. As at AWS, an event counts eventOverhead beside its message.
	maxPageEvents = 10_000
	maxPageBytes  = 1 << 20
	eventOverhead = 26
	// maxNamedStreams and maxDescribedLogs are AWS's bounds of logStreamNames, and of a page of groups or streams.
	maxNamedStreams  = 100
	maxDescribedLogs = 50
)

var (
	errNoLogStream = &Error{Status: http.StatusBadRequest, Code: "ResourceNotFoundException", Message: "The specified log stream does not exist."}
	errNoLogGroup  = &Error{Status: http.StatusBadRequest, Code: "ResourceNotFoundException", Message: "The specified log group does not exist."}
	errBadLogToken = invalidParameter("The specified nextToken is invalid.")
)

// invalidParameter returns the error of CloudWatch Logs for anything that is wrong with a request.
func invalidParameter(format string, args ...any) *Error {
	return &Error{Status: http.StatusBadRequest, Code: "InvalidParameterException", Message: fmt.Sprintf(format, args...)}
}

// logOperations are those of CloudWatch Logs. A stream is the standard output and error of an attempt.
type logOperations struct{ api *clients }

func (o logOperations) operations() map[string]operation {
	return map[string]operation{
		"GetLogEvents":       withLogErrors(jsonOperation(o.getLogEvents)),
		"FilterLogEvents":    withLogErrors(jsonOperation(o.filterLogEvents)),
		"DescribeLogStreams": withLogErrors(jsonOperation(o.describeLogStreams)),
		"DescribeLogGroups":  withLogErrors(jsonOperation(o.describeLogGroups)),
	}
}

// withLogErrors gives the errors of an operation the codes of CloudWatch Logs.
func withLogErrors(op operation) operation {
	return func(ctx context.Context, call *Call, request []byte) ([]byte, error) {
		response, err := op(ctx, call, request)
		if err == nil {
			return response, nil
		}
		e := toError(err)
		switch code := status.Code(err); {
		case code == codes.NotFound:
			return nil, errNoLogStream
		case code == codes.FailedPrecondition || e.Status == http.StatusInternalServerError: // such as a node that is not connected
			return nil, &Error{Status: http.StatusServiceUnavailable, Code: "ServiceUnavailableException", Message: e.Message}
		case e.Code == "ClientException":
			return nil, invalidParameter("%s", e.Message)
		}
		return nil, e
	}
}

// groupRequest is embedded in requests about one group.
type groupRequest struct {
	LogGroupName       string `json:"logGroupName"`
	LogGroupIdentifier string `json:"logGroupIdentifier"`
	Limit              *int   `json:"limit"`
	NextToken          string `json:"nextToken"`
}

// groupAndLimit returns the name of the group and the size of a page.
func (r *groupRequest) groupAndLimit(largestPage int) (group string, limit int, err error) {
	if (r.LogGroupName == "") == (r.LogGroupIdentifier == "") {
		return "", 0, invalidParameter("exactly one of logGroupName and logGroupIdentifier is required")
	}
	limit, err = checkLogLimit(r.Limit, largestPage)
	return cmp.Or(r.LogGroupName, groupOfIdentifier(r.LogGroupIdentifier)), limit, err
}

// groupOfIdentifier returns the name in a group's ARN, and any other text as it is.
func groupOfIdentifier(nameOrARN string) string {
	if _, name, isARN := strings.Cut(nameOrARN, ":log-group:"); isARN {
		return strings.TrimSuffix(name, ":*")
	}
	return nameOrARN
}

func checkLogLimit(limit *int, largest int) (int, error) {
	if limit == nil {
		return largest, nil
	}
	if *limit < 1 || *limit > largest {
		return 0, invalidParameter("limit is %d: it must be between 1 and %d", *limit, largest)
	}
	return *limit, nil
}

// eventsRequest is embedded in requests for events.
type eventsRequest struct {
	groupRequest

	StartTime int64  `json:"startTime"`
	EndTime   *int64 `json:"endTime"`
}

// checkedTimeRange returns the range of the request, without endTime itself.
func (r *eventsRequest) checkedTimeRange() (timeRange, error) {
	t := timeRange{r.StartTime, endOfTime}
	if r.EndTime != nil {
		t.to = min(*r.EndTime, t.to)
	}
	if t.from < 0 || t.to < 0 {
		return t, invalidParameter("startTime and endTime must not be negative: they are milliseconds since 1970")
	}
	return t, nil
}

type outputLogEvent struct {
	LogStreamName string `json:"logStreamName,omitempty"`
	Timestamp     int64  `json:"timestamp"`
	Message       string `json:"message"`
	IngestionTime int64  `json:"ingestionTime"`
	EventID       string `json:"eventId,omitempty"`
}

// eventPage collects the events of a response.
type eventPage struct {
	events       []outputLogEvent
	limit, bytes int
}

// addIfFits adds an event and returns it, or nil if it does not fit.
func (p *eventPage) addIfFits(e *logEvent) *outputLogEvent {
	if p.bytes += len(e.message) + eventOverhead; p.isFull() || p.bytes > maxPageBytes {
		return nil
	}
	p.events = append(p.events, outputLogEvent{Timestamp: e.timestamp, Message: e.message, IngestionTime: e.timestamp})
	return &p.events[len(p.events)-1]
}

func (p *eventPage) isFull() bool { return len(p.events) == p.limit }

type getLogEventsRequest struct {
	eventsRequest

	LogStreamName string `json:"logStreamName"`
	StartFromHead bool   `json:"startFromHead"`
}

type getLogEventsResponse struct {
	Events            []outputLogEvent `json:"events"`
	NextForwardToken  string           `json:"nextForwardToken"`
	NextBackwardToken string           `json:"nextBackwardToken"`
}

// tokenDigits is the length of each half of a token, which so has AWS's 56 digits.
const tokenDigits = 28

// streamToken returns the token of GetLogEvents that reads from a position in a direction, 'f' or 'b'.
func streamToken(direction byte, p logPosition) string {
	return fmt.Sprintf("%c/%0*d%0*d", direction, tokenDigits, p[0], tokenDigits, p[1])
}

func parseStreamToken(token string) (p logPosition, backward bool, err error) {
	if len(token) != len("f/")+2*tokenDigits || token[0] != 'f' && token[0] != 'b' {
		return p, false, errBadLogToken
	}
	stdout, errOut := strconv.ParseUint(token[2:2+tokenDigits], 10, 62)
	stderr, errErr := strconv.ParseUint(token[2+tokenDigits:], 10, 62)
	if errors.Join(errOut, errErr) != nil || token[1] != '/' {
		return p, false, errBadLogToken
	}
	return logPosition{int64(stdout), int64(stderr)}, token[0] == 'b', nil
}

func (o logOperations) getLogEvents(ctx context.Context, call *Call, r *getLogEventsRequest) (*getLogEventsResponse, error) {
	group, limit, err := r.groupAndLimit(maxPageEvents)
	if err != nil {
		return nil, err
	}
	times, err := r.checkedTimeRange()
	if err != nil {
		return nil, err
	}
	from, backward := logPosition{}, !r.StartFromHead
	switch {
	case r.LogStreamName == "":
		return nil, invalidParameter("logStreamName is required")
	case r.NextToken != "":
		if from, backward, err = parseStreamToken(r.NextToken); err != nil {
			return nil, err
		}
	case backward:
		from = endOfLog
	}
	stream, err := logCatalog{o.api.jobs}.findStream(ctx, call, group, r.LogStreamName)
	if err != nil {
		return nil, err
	}
	reader, err := openLog(ctx, o.api.jobs, stream, times)
	if err == nil {
		err = reader.seek(ctx, from)
	}
	if err != nil {
		return nil, err
	}
	return readPage(ctx, reader, limit, backward, r.NextToken)
}

// readPage reads from the reader's position, which the client has asked for with token, if that is not empty.
func readPage(ctx context.Context, reader *logReader, limit int, backward bool, token string) (*getLogEventsResponse, error) {
	page, first := eventPage{events: []outputLogEvent{}, limit: limit}, reader.position()
	for !page.isFull() {
		e, err := reader.peekEvent(ctx, backward)
		if err != nil {
			return nil, err
		}
		if e == nil || page.addIfFits(e) == nil {
			break
		}
		reader.skipEvent(e, backward)
	}
	last := reader.position()
	if backward {
		first, last = last, first
		slices.Reverse(page.events)
	}
	response := &getLogEventsResponse{Events: page.events, NextForwardToken: streamToken('f', last), NextBackwardToken: streamToken('b', first)}
	// Clients stop when they get their token back.
	switch {
	case len(page.events) > 0 || token == "":
	case backward:
		response.NextBackwardToken = token
	default:
		response.NextForwardToken = token
	}
	return response, nil
}

type describeLogStreamsRequest struct {
	groupRequest

	LogStreamNamePrefix string `json:"logStreamNamePrefix"`
	OrderBy             string `json:"orderBy"`
	Descending          bool   `json:"descending"`
}

// logStreamDetail has the attempt's start and end as the times of the first and last event: their own would
// take a call to the node for each stream. AWS's may be an hour behind.
type logStreamDetail struct {
	LogStreamName       string `json:"logStreamName"`
	ARN                 string `json:"arn"`
	CreationTime        int64  `json:"creationTime"`
	FirstEventTimestamp int64  `json:"firstEventTimestamp"`
	LastEventTimestamp  int64  `json:"lastEventTimestamp"`
	LastIngestionTime   int64  `json:"lastIngestionTime"`
	// StoredBytes is always 0, as at AWS.
	StoredBytes int64 `json:"storedBytes"`
}

type describeLogStreamsResponse struct {
	LogStreams []logStreamDetail `json:"logStreams"`
	NextToken  string            `json:"nextToken,omitempty"`
}

func (o logOperations) describeLogStreams(ctx context.Context, call *Call, r *describeLogStreamsRequest) (*describeLogStreamsResponse, error) {
	group, limit, err := r.groupAndLimit(maxDescribedLogs)
	if err != nil {
		return nil, err
	}
	key := func(s *logStream) string { return s.name }
	switch {
	case r.OrderBy == "LastEventTime" && r.LogStreamNamePrefix != "":
		return nil, invalidParameter("Cannot order by LastEventTime with a logStreamNamePrefix.")
	case r.OrderBy == "LastEventTime":
		key = func(s *logStream) string { return fmt.Sprintf("%019d%s", cmp.Or(s.stoppedAt, math.MaxInt64), s.name) }
	case r.OrderBy != "" && r.OrderBy != "LogStreamName":
		return nil, invalidParameter("orderBy %.40q must be LogStreamName or LastEventTime", r.OrderBy)
	}
	catalog := logCatalog{o.api.jobs}
	jobs, err := catalog.listJobsOfGroup(ctx, call, group, r.LogStreamNamePrefix, timeRange{0, endOfTime})
	if err != nil {
		return nil, err
	}
	streams, err := catalog.listStreams(ctx, call, jobs, func(s *logStream) bool { return s.group == group && strings.HasPrefix(s.name, r.LogStreamNamePrefix) })
	if err != nil {
		return nil, err
	}
	byKey := make(map[string]*logStream, len(streams))
	for _, s := range streams {
		byKey[key(s)] = s
	}
	response := &describeLogStreamsResponse{LogStreams: []logStreamDetail{}}
	keys, token, err := pageOfKeys(byKey, r.Descending, limit, r.NextToken)
	for _, k := range keys {
		s := byKey[k]
		last := s.latestPossibleEvent()
		if s.isRunning() {
			last = max(s.startedAt, time.Now().UnixMilli())
		}
		response.LogStreams = append(response.LogStreams, logStreamDetail{
			LogStreamName: s.name, ARN: call.ServiceARN("logs", "log-group:"+group+":log-stream:"+s.name),
			CreationTime: s.startedAt, FirstEventTimestamp: s.startedAt, LastEventTimestamp: last, LastIngestionTime: last,
		})
	}
	response.NextToken = token
	return response, err
}

// pageOfKeys is pageByKey for the keys of a map, in either order.
func pageOfKeys[V any](m map[string]V, descending bool, limit int, token string) (keys []string, nextToken string, err error) {
	after, ok := keyOfPageToken(token)
	if token != "" && !ok {
		return nil, "", errBadLogToken
	}
	keys = slices.Sorted(maps.Keys(m))
	if descending {
		slices.Reverse(keys)
	}
	keys = slices.DeleteFunc(keys, func(k string) bool { return token != "" && (k == after || (k < after) != descending) })
	if len(keys) <= limit {
		return keys, "", nil
	}
	return keys[:limit], pageTokenAfter(keys[limit-1]), nil
}

type describeLogGroupsRequest struct {
	LogGroupNamePrefix    string   `json:"logGroupNamePrefix"`
	LogGroupNamePattern   string   `json:"logGroupNamePattern"`
	LogGroupIdentifiers   []string `json:"logGroupIdentifiers"`
	LogGroupClass         string   `json:"logGroupClass"`
	IncludeLinkedAccounts bool     `json:"includeLinkedAccounts"`
	AccountIdentifiers    []string `json:"accountIdentifiers"`
	Limit                 *int     `json:"limit"`
	NextToken             string   `json:"nextToken"`
}

// standardClass is the class of all groups.
const standardClass = "STANDARD"

func (r *describeLogGroupsRequest) check() error {
	switch {
	case r.LogGroupNamePrefix != "" && r.LogGroupNamePattern != "":
		return invalidParameter("logGroupNamePrefix and logGroupNamePattern exclude each other")
	case len(r.LogGroupIdentifiers) > 0 && r.LogGroupNamePrefix+r.LogGroupNamePattern+r.LogGroupClass != "":
		return invalidParameter("logGroupIdentifiers excludes logGroupNamePrefix, logGroupNamePattern and logGroupClass")
	case !slices.Contains([]string{"", standardClass, "INFREQUENT_ACCESS", "DELIVERY", "ESSENTIALS"}, r.LogGroupClass):
		return invalidParameter("logGroupClass %.40q must be STANDARD, INFREQUENT_ACCESS, DELIVERY or ESSENTIALS", r.LogGroupClass)
	}
	return nil
}

func (r *describeLogGroupsRequest) matches(call *Call, group string) bool {
	otherAccounts := r.IncludeLinkedAccounts && len(r.AccountIdentifiers) > 0 && !slices.Contains(r.AccountIdentifiers, call.Account)
	if otherAccounts || cmp.Or(r.LogGroupClass, standardClass) != standardClass {
		return false
	}
	return strings.HasPrefix(group, r.LogGroupNamePrefix) && strings.Contains(group, r.LogGroupNamePattern) &&
		(len(r.LogGroupIdentifiers) == 0 || slices.ContainsFunc(r.LogGroupIdentifiers, func(id string) bool { return groupOfIdentifier(id) == group }))
}

type logGroupDetail struct {
	LogGroupName string `json:"logGroupName"`
	ARN          string `json:"arn"`
	LogGroupARN  string `json:"logGroupArn"`
	// CreationTime is that of the group's oldest job.
	CreationTime      int64  `json:"creationTime,omitempty"`
	MetricFilterCount int    `json:"metricFilterCount"`
	LogGroupClass     string `json:"logGroupClass"`
}

type describeLogGroupsResponse struct {
	LogGroups []logGroupDetail `json:"logGroups"`
	NextToken string           `json:"nextToken,omitempty"`
}

func (o logOperations) describeLogGroups(ctx context.Context, call *Call, r *describeLogGroupsRequest) (*describeLogGroupsResponse, error) {
	limit, err := checkLogLimit(r.Limit, maxDescribedLogs)
	if err != nil {
		return nil, err
	}
	if err := r.check(); err != nil {
		return nil, err
	}
	created := map[string]int64{defaultLogGroup: 0}
	err = logCatalog{o.api.jobs}.walkJobs(ctx, timeRange{0, endOfTime}, func(j *loggedJob) bool {
		for _, options := range j.options {
			if group := logGroupName(options); created[group] == 0 || j.job.GetCreatedAt() < created[group] {
				created[group] = j.job.GetCreatedAt()
			}
		}
		return true
	})
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(created, func(group string, _ int64) bool { return !r.matches(call, group) })
	response := &describeLogGroupsResponse{LogGroups: []logGroupDetail{}}
	groups, token, err := pageOfKeys(created, false, limit, r.NextToken)
	for _, group := range groups {
		arn := call.ServiceARN("logs", "log-group:"+group)
		response.LogGroups = append(response.LogGroups, logGroupDetail{LogGroupName: group, ARN: arn + ":*", LogGroupARN: arn, CreationTime: created[group], LogGroupClass: standardClass})
	}
	response.NextToken = token
	return response, err
}
