//! How a controller reaches the brokers, to probe them and to ask for their quorum generation.
//!
//! A controller that may not send requests to a broker learns nothing from it. It never takes that
//! for silence: the broker's session timeout then decides.

use std::sync::Arc;

use client::net::Net;
use metadata::record::BrokerEndpoint;

/// The `security_protocol` of a PLAINTEXT endpoint.
const PLAINTEXT: i16 = 0;

/// A controller's ways to the brokers.
#[derive(Clone, Debug)]
pub struct BrokerAccess {
    /// The network without TLS or a login. A refused connection shows on any listener.
    pub transport: Arc<dyn Net>,
    /// The listeners that may carry requests.
    pub requests: RequestRoute,
}

/// The listeners of a broker to which a controller sends requests.
#[derive(Clone, Debug)]
pub enum RequestRoute {
    /// All PLAINTEXT listeners, since the controller may reach only some.
    Plaintext,
    /// The secured inter-broker listener.
    Secured {
        /// Its name.
        listener: String,
        /// The network with its TLS settings and this node's login.
        net: Arc<dyn Net>,
    },
    /// None: the inter-broker listener is secured, and this node lacks the credentials.
    Closed,
}

impl BrokerAccess {
    /// Access to brokers with PLAINTEXT listeners.
    #[must_use]
    pub fn plaintext(transport: Arc<dyn Net>) -> Self {
        Self { transport, requests: RequestRoute::Plaintext }
    }

    /// The network for requests to an endpoint, if it may carry any.
    pub(crate) fn net_for(&self, endpoint: &BrokerEndpoint) -> Option<&dyn Net> {
        match &self.requests {
            RequestRoute::Plaintext if endpoint.security_protocol == PLAINTEXT => {
                Some(&*self.transport)
            }
            RequestRoute::Secured { listener, net } if endpoint.name == *listener => Some(&**net),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use client::net::Tcp;

    use super::*;

    #[test]
    fn requests_use_only_listeners_whose_security_is_known() {
        let endpoints = [("OLD", 0), ("INTERNAL", 1), ("EXTERNAL", 3)].map(|(name, protocol)| {
            BrokerEndpoint { name: name.into(), security_protocol: protocol, ..Default::default() }
        });
        let used = |requests| {
            let access = BrokerAccess { transport: Arc::new(Tcp), requests };
            endpoints.each_ref().map(|endpoint| access.net_for(endpoint).is_some())
        };
        let secured = RequestRoute::Secured { listener: "INTERNAL".to_owned(), net: Arc::new(Tcp) };
        assert_eq!(used(RequestRoute::Plaintext), [true, false, false]);
        assert_eq!(used(secured), [false, true, false]);
        assert_eq!(used(RequestRoute::Closed), [false; 3]);
    }
}
