package kube

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"

	"github.com/raftlease/raftlease/cluster"
)

// recordKey is the key of the cluster record in the ConfigMap's data.
const recordKey = "record"

// configMap has all fields of a ConfigMap, so that an update preserves what users or tools have written to it.
type configMap struct {
	APIVersion string                     `json:"apiVersion"`
	Kind       string                     `json:"kind"`
	Metadata   map[string]json.RawMessage `json:"metadata"` // its resourceVersion makes an update a compare-and-swap
	Data       map[string]string          `json:"data,omitempty"`
	BinaryData map[string]string          `json:"binaryData,omitempty"`
	Immutable  *bool                      `json:"immutable,omitempty"`
}

// Load implements cluster.Registry.
func (r *registry) Load(ctx context.Context) (cluster.Record, error) {
	_, record, err := r.read(ctx)
	return record, err
}

// Swap implements cluster.Registry. The API server overwrites only the version that was compared. A second write is
// sent only after the server has refused the first.
//
// The first attempt compares the version that this process saw last, so a swap normally takes one request.
func (r *registry) Swap(ctx context.Context, from, to cluster.Record) error {
	text, err := json.Marshal(to)
	if err != nil {
		return fmt.Errorf("encode the cluster record: %w", err)
	}
	const attempts = 5 // a conflict may be a change of the labels, not of the record
	for attempt := range attempts {
		m, latest := r.cachedRecord()
		fromCache := attempt == 0 && m != nil && latest.Equal(from)
		if !fromCache {
			m, latest, err = r.read(ctx)
			if err != nil {
				return err
			}
		}
		// A refused write may have succeeded: a proxy can send it twice, and return the refusal of the duplicate. Every
		// swap increases Change, so only a record with a higher one can have replaced that write.
		switch refused := attempt > 0; {
		case refused && latest.Equal(to):
			return nil
		case latest.Equal(from):
		case refused && latest.Change > to.Change:
			return fmt.Errorf("ConfigMap %s has changed again since this node tried to update it, so it is unknown whether that update took effect",
				r.configMapName())
		default:
			return cluster.ErrChanged
		}
		err = r.write(ctx, m.withRecord(string(text)))
		outdated := hasStatus(err, http.StatusConflict) || (fromCache && hasStatus(err, http.StatusNotFound))
		if !outdated {
			return err
		}
	}
	return fmt.Errorf("ConfigMap %s was modified concurrently in each of %d attempts to update it", r.configMapName(), attempts)
}

// withRecord returns a copy of m that holds record.
func (m configMap) withRecord(record string) *configMap {
	data := map[string]string{}
	maps.Copy(data, m.Data)
	data[recordKey] = record
	m.Data = data
	return &m
}

// cachedRecord returns the ConfigMap that this process saw last and the record in it, or nil.
func (r *registry) cachedRecord() (*configMap, cluster.Record) {
	var record cluster.Record
	m := r.cachedConfigMap.Load()
	if m == nil || json.Unmarshal([]byte(m.Data[recordKey]), &record) != nil {
		return nil, cluster.Record{}
	}
	return m, record
}

// read returns the ConfigMap and the cluster record in it. If the ConfigMap does not exist, read returns an empty
// ConfigMap, which the method write can then create.
func (r *registry) read(ctx context.Context) (*configMap, cluster.Record, error) {
	var record cluster.Record
	if err := r.checkConfig(); err != nil {
		return nil, record, err
	}
	r.cachedConfigMap.Store(nil)
	m := &configMap{}
	found, err := r.api.get(ctx, configMaps, r.configMapName(), m)
	switch {
	case err != nil:
		return nil, record, err
	case !found:
		name, err := json.Marshal(r.configMapName())
		return &configMap{APIVersion: "v1", Kind: configMaps.kind, Metadata: map[string]json.RawMessage{"name": name}}, record, err
	}
	text, has := m.Data[recordKey]
	if !has {
		return m, record, nil // a user has created an empty ConfigMap
	}
	if err := json.Unmarshal([]byte(text), &record); err != nil {
		return nil, cluster.Record{}, fmt.Errorf("ConfigMap %s: data.%s is corrupt: %w; restore it, or delete the ConfigMap while the cluster "+
			"still has a running leader, which will recreate it", r.configMapName(), recordKey, err)
	}
	r.cachedConfigMap.Store(m)
	return m, record, nil
}

// write creates the ConfigMap m, or updates it if m was read from the API server.
func (r *registry) write(ctx context.Context, m *configMap) error {
	namespace, err := r.api.namespace()
	if err != nil {
		return err
	}
	method, path := http.MethodPost, configMaps.path(namespace)
	if m.Metadata["uid"] != nil {
		method, path = http.MethodPut, path+"/"+r.configMapName()
		if m.Metadata["resourceVersion"] == nil {
			return errors.New("ConfigMap " + r.configMapName() + " has no resourceVersion")
		}
	}
	r.cachedConfigMap.Store(nil)
	var written configMap
	body, err := r.api.do(ctx, method, path, m)
	if err == nil {
		err = json.Unmarshal(body, &written)
	}
	if err == nil && written.Data[recordKey] != m.Data[recordKey] {
		err = errors.New("the response does not contain the written record")
	}
	if err != nil {
		return fmt.Errorf("write ConfigMap %s/%s: %w", namespace, r.configMapName(), configMaps.addAdvice(err, r.configMapName()))
	}
	r.cachedConfigMap.Store(&written)
	return nil
}
