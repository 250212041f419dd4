// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"github.com/volley-batch/volley/internal/cluster/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// accessRule says who may call an RPC. The zero value allows nobody.
type accessRule struct {
	// minRole is the lowest user role that may call; empty if no user may.
	minRole pki.Role
	// Machines that may call. local allows the local credential where admins may
	// not, since workers on loopback have no other.
	worker, coordinator, local bool
	// anyone also allows anonymous callers.
	anyone bool
	// writes marks a call that changes something and is audited. With sync the entry is on disk
	// before the response is sent.
	writes, sync bool
}

const (
	jobs         = "/volley.v1.JobService/"
	cluster      = "/volley.v1.ClusterService/"
	blobs        = "/volley.v1.BlobService/"
	nodes        = "/volley.v1.NodeService/"
	queues       = "/volley.v1.QueueService/"
	pools        = "/volley.v1.PoolService/"
	shares       = "/volley.v1.ShareService/"
	limits       = "/volley.v1.LimitService/"
	images       = "/volley.v1.ImageService/"
	coordinators = "/volley.v1.CoordinatorService/"
	aws          = "/volley.v1.AwsService/"
	tokens       = "/volley.v1.AuthService/"
)

// accessRules has a rule for every RPC. An RPC without one is refused. Whose jobs a caller may
// read and change is decided in package api.
var accessRules = map[string]accessRule{
	jobs + "SubmitJob":      {minRole: pki.Submitter, writes: true},
	jobs + "PlanJob":        {minRole: pki.Submitter},
	jobs + "CancelJob":      {minRole: pki.Submitter, writes: true},
	jobs + "TerminateJob":   {minRole: pki.Submitter, writes: true},
	jobs + "UpdateJob":      {minRole: pki.Submitter, writes: true},
	jobs + "DeleteJobs":     {minRole: pki.Submitter, writes: true},
	jobs + "RerunJob":       {minRole: pki.Submitter, writes: true},
	jobs + "DescribeJobs":   {minRole: pki.Viewer},
	jobs + "ListJobs":       {minRole: pki.Viewer},
	jobs + "SummarizeTasks": {minRole: pki.Viewer},
	jobs + "ListChildren":   {minRole: pki.Viewer},
	jobs + "WatchJob":       {minRole: pki.Viewer},
	jobs + "ReadLogs":       {minRole: pki.Viewer},
	jobs + "ReadJobLogs":    {minRole: pki.Viewer},
	jobs + "ListResults":    {minRole: pki.Viewer},
	jobs + "ExplainJob":     {minRole: pki.Viewer},
	jobs + "GroupJobs":      {minRole: pki.Viewer},

	volleyv1.FlowService_GetFlow_FullMethodName:       {minRole: pki.Viewer},
	volleyv1.FlowService_MarkStep_FullMethodName:      {minRole: pki.Submitter, writes: true},
	volleyv1.FlowService_SendFlowEvent_FullMethodName: {minRole: pki.Submitter, writes: true},

	volleyv1.HistoryService_ListHistories_FullMethodName: {minRole: pki.Viewer},

	volleyv1.SubmitService_SubmitJobs_FullMethodName: {minRole: pki.Submitter, writes: true},
	volleyv1.EventService_ListEvents_FullMethodName:  {minRole: pki.Viewer},

	cluster + "ListNodes":     {minRole: pki.Viewer},
	cluster + "GetServerInfo": {minRole: pki.Viewer, worker: true, coordinator: true},

	volleyv1.ProblemService_ListProblems_FullMethodName: {minRole: pki.Viewer},

	// Input files may hold secrets, such as keys in a script. Viewers see the
	// output of tasks, not their files.
	blobs + "FindMissingBlobs": {minRole: pki.Submitter, coordinator: true},
	blobs + "PutBlob":          {minRole: pki.Submitter, coordinator: true, writes: true},
	blobs + "PutBlobs":         {minRole: pki.Submitter, coordinator: true, writes: true},
	blobs + "GetBlob":          {minRole: pki.Submitter, worker: true, coordinator: true},
	blobs + "GetBlobs":         {minRole: pki.Submitter, worker: true, coordinator: true},

	volleyv1.WorkerService_Connect_FullMethodName: {worker: true, local: true, writes: true},

	// A shell has one entry at its start (RecordStart in caller.go) and one at its end.
	volleyv1.ShellService_OpenShell_FullMethodName:  {minRole: pki.Submitter, writes: true, sync: true},
	volleyv1.ShellService_ServeShell_FullMethodName: {worker: true, local: true},

	// Outputs are part of results, which are not audited one by one either.
	volleyv1.OutputService_PutOutput_FullMethodName:  {worker: true, local: true},
	volleyv1.OutputService_PutOutputs_FullMethodName: {worker: true, local: true},
	volleyv1.OutputService_ReadOutput_FullMethodName: {minRole: pki.Viewer},

	volleyv1.AnswerService_TakeAnswer_FullMethodName:    {worker: true, local: true},
	volleyv1.AnswerService_PutAnswer_FullMethodName:     {worker: true, local: true},
	volleyv1.AnswerService_ExpirePages_FullMethodName:   {worker: true, local: true},
	volleyv1.AnswerService_MarkSequence_FullMethodName:  {worker: true, local: true},
	volleyv1.AnswerService_BlameAnswers_FullMethodName:  {worker: true, local: true},
	volleyv1.AnswerService_ForgetAnswer_FullMethodName:  {minRole: pki.Submitter, writes: true},
	volleyv1.AnswerService_ForgetAnswers_FullMethodName: {minRole: pki.Submitter, writes: true},

	volleyv1.StoreService_GetObject_FullMethodName:     {worker: true, local: true},
	volleyv1.StoreService_PutObject_FullMethodName:     {worker: true, local: true},
	volleyv1.StoreService_ListObjects_FullMethodName:   {worker: true, local: true},
	volleyv1.StoreService_DeleteObjects_FullMethodName: {worker: true, local: true},

	nodes + "DrainNode":   {minRole: pki.Operator, writes: true},
	nodes + "ResumeNode":  {minRole: pki.Operator, writes: true},
	nodes + "PreemptNode": {minRole: pki.Operator, writes: true},
	nodes + "RemoveNode":  {minRole: pki.Operator, writes: true},

	cluster + "ListDevices":  {minRole: pki.Viewer},
	cluster + "ListTasks":    {minRole: pki.Viewer},
	nodes + "CordonDevice":   {minRole: pki.Operator, writes: true},
	nodes + "UncordonDevice": {minRole: pki.Operator, writes: true},

	queues + "ListQueues":  {minRole: pki.Viewer},
	queues + "PutQueue":    {minRole: pki.Operator, writes: true},
	queues + "DeleteQueue": {minRole: pki.Operator, writes: true},

	volleyv1.NotifyService_ListReceivers_FullMethodName:  {minRole: pki.Viewer},
	volleyv1.NotifyService_PutReceiver_FullMethodName:    {minRole: pki.Operator, writes: true},
	volleyv1.NotifyService_DeleteReceiver_FullMethodName: {minRole: pki.Operator, writes: true},
	volleyv1.NotifyService_TestReceiver_FullMethodName:   {minRole: pki.Operator, writes: true},

	pools + "ListPools":    {minRole: pki.Viewer},
	pools + "PutPool":      {minRole: pki.Operator, writes: true},
	pools + "DeletePool":   {minRole: pki.Operator, writes: true},
	pools + "ListLaunches": {minRole: pki.Viewer},
	pools + "ResumePool":   {minRole: pki.Operator, writes: true},
	pools + "AddJobHosts":  {minRole: pki.Admin, writes: true},
	pools + "TryPool":      {minRole: pki.Admin, writes: true},

	shares + "GetUsage":       {minRole: pki.Viewer},
	shares + "ListShares":     {minRole: pki.Viewer},
	shares + "PutShare":       {minRole: pki.Operator, writes: true},
	shares + "DeleteShare":    {minRole: pki.Operator, writes: true},
	shares + "ListQuotas":     {minRole: pki.Viewer},
	shares + "PutQuota":       {minRole: pki.Operator, writes: true},
	shares + "DeleteQuota":    {minRole: pki.Operator, writes: true},
	shares + "GetSharePolicy": {minRole: pki.Viewer},
	shares + "PutSharePolicy": {minRole: pki.Operator, writes: true},

	limits + "ListLimits":  {minRole: pki.Viewer},
	limits + "PutLimit":    {minRole: pki.Operator, writes: true},
	limits + "DeleteLimit": {minRole: pki.Operator, writes: true},
	// Whoever may use a limit through a job may also use it directly.
	limits + "Permit": {minRole: pki.Submitter},

	volleyv1.DefinitionService_GetDefinition_FullMethodName:        {minRole: pki.Viewer},
	volleyv1.DefinitionService_ListDefinitions_FullMethodName:      {minRole: pki.Viewer},
	volleyv1.DefinitionService_RegisterDefinition_FullMethodName:   {minRole: pki.Submitter, writes: true},
	volleyv1.DefinitionService_DeregisterDefinition_FullMethodName: {minRole: pki.Submitter, writes: true},

	volleyv1.ScheduleService_GetSchedule_FullMethodName:      {minRole: pki.Viewer},
	volleyv1.ScheduleService_ListSchedules_FullMethodName:    {minRole: pki.Viewer},
	volleyv1.ScheduleService_ListScheduleRuns_FullMethodName: {minRole: pki.Viewer},
	volleyv1.ScheduleService_PutSchedule_FullMethodName:      {minRole: pki.Submitter, writes: true},
	volleyv1.ScheduleService_PauseSchedule_FullMethodName:    {minRole: pki.Submitter, writes: true},
	volleyv1.ScheduleService_RunSchedule_FullMethodName:      {minRole: pki.Submitter, writes: true},
	volleyv1.ScheduleService_DeleteSchedule_FullMethodName:   {minRole: pki.Submitter, writes: true},

	volleyv1.UnitService_AddUnits_FullMethodName: {minRole: pki.Submitter, writes: true},
	volleyv1.UnitService_OpenUnit_FullMethodName: {worker: true, local: true},

	volleyv1.PartService_FollowParts_FullMethodName:  {minRole: pki.Viewer},
	volleyv1.PartService_ReleaseParts_FullMethodName: {minRole: pki.Submitter, writes: true},

	volleyv1.SpaceService_PinJob_FullMethodName:        {minRole: pki.Submitter, writes: true},
	volleyv1.SpaceService_GetSpaceUsage_FullMethodName: {minRole: pki.Viewer, coordinator: true},
	volleyv1.SpaceService_RemoveBlobs_FullMethodName:   {coordinator: true},

	// For jobs and definitions; package api asks more for other resources.
	volleyv1.TagService_ChangeTags_FullMethodName: {minRole: pki.Submitter, writes: true},

	images + "ListImages": {minRole: pki.Viewer},
	// Whoever may submit a job can have nodes pull any image.
	images + "PullImage": {minRole: pki.Submitter, writes: true},
	// A loaded image takes the place of the registry's in everybody's jobs.
	images + "LoadImage":   {minRole: pki.Operator, writes: true},
	images + "RemoveImage": {minRole: pki.Operator, writes: true},

	aws + "GetAwsSettings":  {minRole: pki.Viewer},
	aws + "PutAwsSettings":  {minRole: pki.Operator, writes: true},
	aws + "ListAwsRecords":  {minRole: pki.Viewer},
	aws + "PutAwsRecord":    {minRole: pki.Operator, writes: true},
	aws + "DeleteAwsRecord": {minRole: pki.Operator, writes: true},
	// Everybody manages their own keys, and admins all.
	aws + "ListAwsKeys":       {minRole: pki.Viewer},
	aws + "CreateAwsKey":      {minRole: pki.Viewer, writes: true, sync: true},
	aws + "GetPersonalAwsKey": {minRole: pki.Viewer, writes: true, sync: true},
	aws + "RevokeAwsKey":      {minRole: pki.Viewer, writes: true, sync: true},

	// Served by workers to each other, never by a coordinator.
	volleyv1.PeerService_Exec_FullMethodName:           {worker: true},
	volleyv1.PeerService_GetBlock_FullMethodName:       {worker: true},
	volleyv1.PeerImageService_CopyImage_FullMethodName: {worker: true},

	coordinators + "ListCoordinators": {minRole: pki.Viewer, coordinator: true},
	coordinators + "GetCoordinator":   {minRole: pki.Viewer, coordinator: true},
	// A coordinator that joins asks for itself, with its own certificate.
	coordinators + "AddCoordinator":     {minRole: pki.Admin, coordinator: true, writes: true, sync: true},
	coordinators + "RemoveCoordinator":  {minRole: pki.Admin, coordinator: true, writes: true, sync: true},
	coordinators + "TransferLeadership": {minRole: pki.Operator, coordinator: true, writes: true},
	// A backup contains everything, including token hashes.
	coordinators + "BackupCoordinator": {minRole: pki.Admin, writes: true},
	// Names and fingerprints, no keys.
	coordinators + "ListGossipKeys":   {minRole: pki.Operator},
	coordinators + "ChangeGossipKeys": {minRole: pki.Admin, writes: true, sync: true},

	tokens + "CreateToken":    {minRole: pki.Admin, writes: true, sync: true},
	tokens + "ListTokens":     {minRole: pki.Admin},
	tokens + "RevokeToken":    {minRole: pki.Admin, writes: true, sync: true},
	tokens + "Revoke":         {minRole: pki.Admin, writes: true, sync: true},
	tokens + "ListIdentities": {minRole: pki.Operator},
	tokens + "Join":           {anyone: true, minRole: pki.Viewer, worker: true, coordinator: true, writes: true, sync: true},
	tokens + "Renew":          {minRole: pki.Viewer, worker: true, coordinator: true, writes: true},
	tokens + "RenewExpired":   {anyone: true, minRole: pki.Viewer, worker: true, coordinator: true, writes: true, sync: true},
	tokens + "BindAccount":    {minRole: pki.Admin, writes: true, sync: true},
	tokens + "WhoAmI":         {minRole: pki.Viewer, worker: true, coordinator: true},
}

// allows reports whether the rule admits the caller.
func (r accessRule) allows(c Caller) bool {
	switch {
	case r.anyone:
		return true
	case c.Local && r.local:
		return true
	case c.Role == pki.Worker:
		return r.worker
	case c.Role == pki.Coordinator:
		return r.coordinator
	case r.minRole == "":
		return false
	}
	return c.Role.Rank() > 0 && c.Role.Rank() >= r.minRole.Rank()
}

// refusalReason explains the rule in an error message.
func (r accessRule) refusalReason() string {
	switch {
	case r.minRole != "":
		return "it needs the role " + string(r.minRole)
	case r.worker:
		return "it is for workers"
	case r.coordinator:
		return "it is for coordinators"
	}
	return "nobody may"
}
