//! UnregisterController (key 94): removes the registration of a controller that is gone.

use crate::{BrokerId, ErrorCode};

crate::api! {
    key UnregisterController, versions 0..=0, flexible 0..;

    /// The controller to unregister. One that is still running registers again.
    request UnregisterControllerRequest {
        controller_id: BrokerId { 0.. },
    }

    /// The result; an error if the controller is not registered.
    response UnregisterControllerResponse {
        throttle_time_ms: i32 { 0.. },
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
    }
}
