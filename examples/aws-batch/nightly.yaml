# A CloudFormation template with a Batch job every night, and a message when it fails:
#   volley aws apply nightly.yaml --resource Alerts=arn:aws:sns:eu-west-1:123456789012:alerts
#   volley schedule run nightly-report
Parameters:
  Image: {Type: String, Default: host}
  Source: {Type: String, Default: /data/sales.csv}
  Schedule: {Type: String, Default: "cron(30 1 * * ? *)"}
  Mail: {Type: String}
  RuleRole: {Type: String, Description: The ARN of a role that may call batch:SubmitJob}
Resources:
  Machines:
    Type: AWS::Batch::ComputeEnvironment
    Properties: {Type: UNMANAGED}
  Queue:
    Type: AWS::Batch::JobQueue
    Properties:
      Priority: 1
      ComputeEnvironmentOrder: [{Order: 1, ComputeEnvironment: !Ref Machines}]
  Report:
    Type: AWS::Batch::JobDefinition
    Properties:
      Type: container
      ContainerProperties:
        Image: !Ref Image
        Command: [sh, -c, 'echo "report of $0" && wc -l "$1"', "Ref::time", !Ref Source]
        ResourceRequirements: [{Type: VCPU, Value: 1}, {Type: MEMORY, Value: 128}]
  EveryNight:
    Type: AWS::Events::Rule
    Properties:
      Name: nightly-report
      ScheduleExpression: !Ref Schedule
      Targets:
        - Id: report
          Arn: !Ref Queue
          RoleArn: !Ref RuleRole
          BatchParameters: {JobName: report, JobDefinition: !Ref Report, RetryStrategy: {Attempts: 2}}
          InputTransformer:
            InputPathsMap: {time: $.time}
            InputTemplate: '{"Parameters": {"time": <time>}}'
  OnFailure:
    Type: AWS::Events::Rule
    Properties:
      Name: nightly-failed
      EventPattern:
        source: [aws.batch]
        detail-type: [Batch Job State Change]
        detail: {status: [FAILED], jobQueue: [!Ref Queue]}
      Targets:
        - Id: alerts
          Arn: !Ref Alerts
          InputTransformer:
            InputPathsMap: {name: $.detail.jobName, code: $.detail.container.exitCode, reason: $.detail.statusReason}
            InputTemplate: '"<name> has failed with exit code <code>: <reason>"'
  Alerts:
    Type: AWS::SNS::Topic
    Properties:
      Subscription: [{Protocol: email, Endpoint: !Ref Mail}]
  AlertsPolicy:
    Type: AWS::SNS::TopicPolicy
    Properties:
      Topics: [!Ref Alerts]
      PolicyDocument:
        Statement: [{Effect: Allow, Principal: {Service: events.amazonaws.com}, Action: "sns:Publish", Resource: !Ref Alerts}]
