// SPDX-License-Identifier: Apache-2.0

package awsstack

import (
	"strings"
	"unicode"
)

// shapes has the properties of the AWS::Batch resources and of the objects in them, each as NAME or NAME:TYPE.
// A type is int, number, bool, map (of a user's keys to text), another shape or, by default, text; [] before it
// makes a list. A "?" marks what has no effect on any job here, and so is dropped if its value is missing.
// Rules also have the types json (a mapping, or a text of it), unused (always dropped) and unsupported (dropped with a warning).
var shapes = map[string]string{
	"ComputeEnvironment": `ComputeEnvironmentName Type State ComputeResources:ComputeResources ?UnmanagedvCpus:int ?ServiceRole ?Tags:map
		?UpdatePolicy:UpdatePolicy ?EksConfiguration:EksConfiguration ?EcsSettings:EcsSettings ?Context ?ReplaceComputeEnvironment:bool`,
	"ComputeResources": `?Type MaxvCpus:int ?MinvCpus:int ?DesiredvCpus:int ?AllocationStrategy ?BidPercentage:int ?Ec2Configuration:[]Ec2Configuration
		?Ec2KeyPair ?ImageId ?InstanceRole ?InstanceTypes:[] ?LaunchTemplate:LaunchTemplate ?PlacementGroup ?ScalingPolicy:ScalingPolicy
		?SecurityGroupIds:[] ?SpotIamFleetRole ?Subnets:[] ?Tags:map ?UpdateToLatestImageVersion:bool ?CapacityTags:map
		?ManagedInstancesProvider:ManagedInstancesProvider`,
	"Ec2Configuration": `ImageType ImageIdOverride ImageKubernetesVersion BatchImageStatus`,
	"LaunchTemplate":   `LaunchTemplateId LaunchTemplateName Version UserdataType Overrides:[]LaunchTemplate TargetInstanceTypes:[]`,
	"ScalingPolicy":    `MinScaleDownDelayMinutes:int`,
	"UpdatePolicy":     `JobExecutionTimeoutMinutes:int TerminateJobsOnUpdate:bool`,
	"EksConfiguration": `EksClusterArn KubernetesNamespace AccessEntry:EksAccessEntry`,
	"EksAccessEntry":   `DesiredState Status`,
	"EcsSettings":      `ContainerInsights`,

	"ManagedInstancesProvider": `?InfrastructureRoleArn PropagateTags InstanceLaunchTemplate:InstanceLaunchTemplate InfrastructureOptimization:InfrastructureOptimization`,
	"InstanceLaunchTemplate": `?Ec2InstanceProfileArn ?NetworkConfiguration:InstanceNetwork InstanceRequirements:InstanceRequirements CapacityOptionType
		StorageConfiguration:InstanceStorage LocalStorageConfiguration:LocalStorage Monitoring FipsEnabled:bool ?CapacityReservations:CapacityReservations
		InstanceMetadataTagsPropagation:bool`,
	"InstanceNetwork":            `Subnets:[] SecurityGroups:[]`,
	"InstanceRequirements":       `AllowedInstanceTypes:[]`,
	"InstanceStorage":            `StorageSizeGiB:int`,
	"LocalStorage":               `UseLocalStorage:bool`,
	"CapacityReservations":       `ReservationGroupArn ReservationPreference`,
	"InfrastructureOptimization": `ScaleInAfter:int`,

	"JobQueue": `JobQueueName JobQueueType State Priority:int SchedulingPolicyArn ComputeEnvironmentOrder:[]ComputeEnvironmentOrder
		ServiceEnvironmentOrder:[]ServiceEnvironmentOrder JobStateTimeLimitActions:[]JobStateTimeLimitAction ?Tags:map`,
	"ComputeEnvironmentOrder": `ComputeEnvironment Order:int`,
	"ServiceEnvironmentOrder": `ServiceEnvironment Order:int`,
	"JobStateTimeLimitAction": `Action MaxTimeSeconds:int Reason State`,

	"SchedulingPolicy": `Name FairsharePolicy:FairsharePolicy QuotaSharePolicy:QuotaSharePolicy ?Tags:map`,
	"FairsharePolicy":  `ComputeReservation:int ShareDecaySeconds:int ShareDistribution:[]ShareAttributes`,
	"ShareAttributes":  `ShareIdentifier WeightFactor:number`,
	"QuotaSharePolicy": `IdleResourceAssignmentStrategy`,

	"ConsumableResource": `ConsumableResourceName ResourceType TotalQuantity:int ?Tags:map`,

	"JobDefinition": `JobDefinitionName Type Parameters:map ContainerProperties:Container NodeProperties:NodeProperties EcsProperties:EcsProperties
		EksProperties:EksProperties ConsumableResourceProperties:ConsumableResourceProperties RetryStrategy:RetryStrategy Timeout:Timeout
		SchedulingPriority:int PropagateTags:bool ?PlatformCapabilities:[] ResourceRetentionPolicy:ResourceRetentionPolicy ?Tags:map`,
	"ResourceRetentionPolicy":      `SkipDeregisterOnUpdate:bool`,
	"RetryStrategy":                `Attempts:int EvaluateOnExit:[]EvaluateOnExit`,
	"EvaluateOnExit":               `Action OnExitCode OnReason OnStatusReason`,
	"Timeout":                      `AttemptDurationSeconds:int`,
	"ConsumableResourceProperties": `ConsumableResourceList:[]ConsumableResourceUse`,
	"ConsumableResourceUse":        `ConsumableResource Quantity:int`,
	"NodeProperties":               `MainNode:int NumNodes:int NodeRangeProperties:[]NodeRange`,
	"NodeRange": `TargetNodes Container:Container EcsProperties:EcsProperties EksProperties:EksProperties ?InstanceTypes:[]
		ConsumableResourceProperties:ConsumableResourceProperties`,

	"Container":             containerShape + taskShape + `Vcpus:int Memory:int ?JobRoleArn ?InstanceType ?FargatePlatformConfiguration:FargatePlatform`,
	"EcsProperties":         `TaskProperties:[]EcsTask`,
	"EcsTask":               taskShape + `Containers:[]EcsContainer IpcMode PidMode ?NetworkMode ?PlatformVersion ?TaskRoleArn`,
	"EcsContainer":          containerShape + `Name Essential:bool DependsOn:[]ContainerDependency ?FirelensConfiguration:Firelens StartTimeout:int StopTimeout:int`,
	"ContainerDependency":   `Condition ContainerName`,
	"Firelens":              `Type Options:map`,
	"NameAndValue":          `Name Value`,
	"ResourceRequirement":   `Type Value`,
	"Secret":                `Name ValueFrom`,
	"Ulimit":                `Name HardLimit:int SoftLimit:int`,
	"MountPoint":            `ContainerPath ReadOnly:bool SourceVolume`,
	"Volume":                `Name Host:Host EfsVolumeConfiguration:EfsVolume S3FilesVolumeConfiguration:S3FilesVolume`,
	"Host":                  `SourcePath`,
	"EfsVolume":             `FileSystemId RootDirectory ?TransitEncryption ?TransitEncryptionPort:int AuthorizationConfig:EfsAuthorization`,
	"EfsAuthorization":      `AccessPointId ?Iam`,
	"S3FilesVolume":         `FileSystemArn AccessPointArn RootDirectory ?TransitEncryptionPort:int`,
	"LinuxParameters":       `Devices:[]Device InitProcessEnabled:bool MaxSwap:int SharedMemorySize:int Swappiness:int Tmpfs:[]Tmpfs`,
	"Device":                `ContainerPath HostPath Permissions:[]`,
	"Tmpfs":                 `ContainerPath MountOptions:[] Size:int`,
	"LogConfiguration":      `LogDriver ?Options:map ?SecretOptions:[]Secret`,
	"RepositoryCredentials": `CredentialsParameter`,
	"NetworkConfiguration":  `AssignPublicIp`,
	"FargatePlatform":       `PlatformVersion`,
	"EphemeralStorage":      `SizeInGiB:int`,
	"RuntimePlatform":       `CpuArchitecture OperatingSystemFamily`,

	"EksProperties": `PodProperties:EksPod`,
	"EksPod": `Containers:[]EksContainer InitContainers:[]EksContainer Volumes:[]EksVolume ShareProcessNamespace:bool ?DnsPolicy ?HostNetwork:bool
		?ImagePullSecrets:[]ImagePullSecret ?Metadata:EksMetadata ?ServiceAccountName SecurityContext:EksPodSecurityContext`,
	"EksContainer": `Name Image ?ImagePullPolicy Command:[] Args:[] Env:[]NameAndValue Resources:EksResources SecurityContext:EksSecurityContext
		VolumeMounts:[]EksVolumeMount`,
	"EksResources": `Limits:map Requests:map`,
	"EksSecurityContext": `AllowPrivilegeEscalation:bool Privileged:bool ReadOnlyRootFilesystem:bool RunAsGroup:int RunAsNonRoot:bool RunAsUser:int
		Capabilities:EksCapabilities SeccompProfile:EksSeccompProfile`,
	"EksPodSecurityContext": `FsGroup:int RunAsGroup:int RunAsNonRoot:bool RunAsUser:int SeccompProfile:EksSeccompProfile`,
	"EksCapabilities":       `Add:[] Drop:[]`,
	"EksSeccompProfile":     `Type LocalhostProfile`,
	"EksVolumeMount":        `Name MountPath ReadOnly:bool SubPath`,
	"EksVolume":             `Name EmptyDir:EksEmptyDir HostPath:EksHostPath PersistentVolumeClaim:EksVolumeClaim Secret:EksSecret`,
	"EksEmptyDir":           `Medium SizeLimit`,
	"EksHostPath":           `Path`,
	"EksVolumeClaim":        `ClaimName ReadOnly:bool`,
	"EksSecret":             `Optional:bool SecretName`,
	"EksMetadata":           `Annotations:map Labels:map Namespace`,
	"ImagePullSecret":       `Name`,

	// One shape serves for AWS::Events::Rule with one of its targets, and for AWS::Scheduler::Schedule.
	"Rule": `Name ?GroupName ?Description State EventBusName EventPattern:json Target:Target ScheduleExpression ScheduleExpressionTimezone StartDate EndDate
		?FlexibleTimeWindow:TimeWindow RoleArn:unused Tags:unused KmsKeyArn:unsupported`,
	"TimeWindow": `Mode MaximumWindowInMinutes:int`,
	"Target": `Id Arn BatchParameters:BatchParameters Input InputPath InputTransformer:InputTransformer RoleArn:unused
		RetryPolicy:unsupported DeadLetterConfig:unsupported`,
	"BatchParameters":  `JobName JobDefinition ArrayProperties:ArrayProperties RetryStrategy:RetryStrategy`,
	"ArrayProperties":  `Size:int`,
	"InputTransformer": `InputPathsMap:map InputTemplate`,
}

// ContainerProperties has both of these. EcsProperties has one for the task and one for each container.
const (
	containerShape = `Image Command:[] Environment:[]NameAndValue Secrets:[]Secret ResourceRequirements:[]ResourceRequirement MountPoints:[]MountPoint
		LinuxParameters:LinuxParameters Privileged:bool ReadonlyRootFilesystem:bool Ulimits:[]Ulimit User LogConfiguration:LogConfiguration
		?RepositoryCredentials:RepositoryCredentials `
	taskShape = `Volumes:[]Volume RuntimePlatform:RuntimePlatform ?EphemeralStorage:EphemeralStorage ?ExecutionRoleArn
		?NetworkConfiguration:NetworkConfiguration ?EnableExecuteCommand:bool `
)

// property is an entry of a shape.
type property struct {
	name, kind string
	optional   bool
}

func propertiesOf(shape string) []property {
	var properties []property
	for entry := range strings.FieldsSeq(shapes[shape]) {
		var p property
		entry, p.optional = strings.CutPrefix(entry, "?")
		p.name, p.kind, _ = strings.Cut(entry, ":")
		properties = append(properties, p)
	}
	return properties
}

// apiName returns the name that the API has for p.
func (p property) apiName() string {
	if p.name == "S3FilesVolumeConfiguration" {
		return "s3filesVolumeConfiguration"
	}
	return string(unicode.ToLower(rune(p.name[0]))) + p.name[1:]
}
