//! The client for ONVIF cameras and recorders. It finds their streams, but does not pull them.
//!
//! Start with `device`: there is one for each address and login, and all of its paths share it. `devices` keeps them, and
//! gives each attempt of a path a `channel`, through which that follows the `events` and uses `ptz`.
//!
//! A device finds its port with `entry`, and reads its `catalog` of services and profiles. `client` adds the login to the
//! requests that `transport` sends. `report` describes a device for a bug report, and `discovery` searches the network.

mod catalog;
mod channel;
mod client;
mod device;
mod devices;
mod discovery;
mod entry;
mod error;
mod events;
mod ptz;
mod report;
mod saved_stream;
mod transport;

pub use channel::DeviceChannel;
pub use devices::OnvifDevices;
pub use discovery::discover;
pub use events::push::PushReceiver;
