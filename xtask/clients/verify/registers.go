// Committed offsets and topic configurations. Each request goes to one broker, without a retry: a
// write that timed out could overwrite a later value after its retry had completed the operation.

package main

import (
	"context"
	"errors"
	"net"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var errIncomplete = errors.New("the response lacks the requested resource")

// writeError is definite only if no connection was made, or for a code that a broker returns before
// it writes. NOT_COORDINATOR and NOT_CONTROLLER also follow a write whose replication was interrupted.
func writeError(err error) error {
	var network *net.OpError
	if errors.As(err, &network) && network.Op == "dial" || isUnauthorized(err) ||
		isAny(err, kerr.CoordinatorLoadInProgress, kerr.InvalidConfig, kerr.PolicyViolation) {
		return noEffect{err}
	}
	return err
}

// coordinator caches the broker for the session's life, so that a deposed coordinator keeps getting
// requests for as long as it serves them.
func (s *session) coordinator(ctx context.Context, group string) (*kgo.Broker, error) {
	id, known := s.coordinators[group]
	if !known {
		request := kmsg.NewPtrFindCoordinatorRequest()
		request.CoordinatorKey, request.CoordinatorKeys = group, []string{group}
		response, err := request.RequestWith(ctx, s.kafka.SeedBrokers()[0])
		if err != nil {
			return nil, noEffect{err}
		}
		code := response.ErrorCode
		id = response.NodeID
		for _, found := range response.Coordinators {
			id, code = found.NodeID, found.ErrorCode
		}
		if err := kerr.ErrorForCode(code); err != nil {
			return nil, noEffect{err}
		}
		s.coordinators[group] = id
	}
	return s.kafka.Broker(int(id)), nil
}

func (s *session) commitOffset(ctx context.Context, r request) error {
	coordinator, err := s.coordinator(ctx, r.Group)
	if err != nil {
		return err
	}
	partition := kmsg.NewOffsetCommitRequestTopicPartition()
	partition.Offset = r.Offset
	topic := kmsg.NewOffsetCommitRequestTopic()
	topic.Topic, topic.Partitions = s.topic, append(topic.Partitions, partition)
	request := kmsg.NewPtrOffsetCommitRequest()
	request.Group, request.Topics = r.Group, append(request.Topics, topic)
	response, err := request.RequestWith(ctx, coordinator)
	if err != nil {
		return writeError(err)
	}
	if len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
		return errIncomplete
	}
	return writeError(kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode))
}

func (s *session) fetchOffset(ctx context.Context, r request) (reply, error) {
	coordinator, err := s.coordinator(ctx, r.Group)
	if err != nil {
		return reply{}, err
	}
	// The topic is given in the formats before and since version 8.
	group := kmsg.NewOffsetFetchRequestGroup()
	group.Group = r.Group
	group.Topics = []kmsg.OffsetFetchRequestGroupTopic{{Topic: s.topic, Partitions: []int32{0}}}
	request := kmsg.NewPtrOffsetFetchRequest()
	request.Group, request.Groups = r.Group, append(request.Groups, group)
	request.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: s.topic, Partitions: []int32{0}}}
	response, err := request.RequestWith(ctx, coordinator)
	if err != nil {
		return reply{}, noEffect{err}
	}
	var offsets []int64
	err = kerr.ErrorForCode(response.ErrorCode)
	add := func(offset int64, code int16) {
		offsets, err = append(offsets, offset), errors.Join(err, kerr.ErrorForCode(code))
	}
	for _, topic := range response.Topics {
		for _, partition := range topic.Partitions {
			add(partition.Offset, partition.ErrorCode)
		}
	}
	for _, group := range response.Groups {
		err = errors.Join(err, kerr.ErrorForCode(group.ErrorCode))
		for _, topic := range group.Topics {
			for _, partition := range topic.Partitions {
				add(partition.Offset, partition.ErrorCode)
			}
		}
	}
	switch {
	case err != nil:
		return reply{}, noEffect{err}
	case len(offsets) != 1:
		return reply{}, noEffect{errIncomplete}
	case offsets[0] < 0:
		return reply{}, nil
	default:
		return reply{Offset: &offsets[0]}, nil
	}
}

func (s *session) alterConfig(ctx context.Context, r request) error {
	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	request.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic,
		ResourceName: r.Topic,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: r.Key, Op: kmsg.IncrementalAlterConfigOpSet, Value: &r.Value},
		},
	}}
	response, err := request.RequestWith(ctx, s.kafka.SeedBrokers()[0])
	if err != nil {
		return writeError(err)
	}
	if len(response.Resources) != 1 {
		return errIncomplete
	}
	return writeError(kerr.ErrorForCode(response.Resources[0].ErrorCode))
}

func (s *session) describeConfigs(ctx context.Context, r request) (reply, error) {
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.Resources = []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: r.Topic, ConfigNames: r.Keys},
	}
	response, err := request.RequestWith(ctx, s.kafka.SeedBrokers()[0])
	if err != nil {
		return reply{}, noEffect{err}
	}
	if len(response.Resources) != 1 {
		return reply{}, noEffect{errIncomplete}
	}
	if err := kerr.ErrorForCode(response.Resources[0].ErrorCode); err != nil {
		return reply{}, noEffect{err}
	}
	configs := map[string]string{}
	for _, config := range response.Resources[0].Configs {
		if config.Value != nil {
			configs[config.Name] = *config.Value
		}
	}
	return reply{Configs: configs}, nil
}
