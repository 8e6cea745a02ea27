//! A configuration entry as DescribeConfigs and the console get it.

use metadata::config::ConfigEntry;
use protocol::api::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResourceResult, DescribeConfigsSynonym,
};

/// The entry, with the optional parts that the request names.
pub fn to_wire(
    entry: ConfigEntry,
    request: &DescribeConfigsRequest,
) -> DescribeConfigsResourceResult {
    let synonyms = entry.synonyms.into_iter().map(|synonym| DescribeConfigsSynonym {
        name: synonym.name,
        value: synonym.value,
        source: synonym.source.id(),
    });
    DescribeConfigsResourceResult {
        name: entry.name,
        value: entry.value,
        read_only: entry.is_read_only,
        config_source: entry.source.id(),
        is_sensitive: entry.is_sensitive,
        synonyms: if request.include_synonyms { synonyms.collect() } else { Vec::new() },
        config_type: entry.kind.id(),
        documentation: (request.include_documentation && !entry.documentation.is_empty())
            .then(|| entry.documentation.to_owned()),
    }
}
