//! The data folder: closed, read-only, absent on purpose, and handed to the service.

mod closed;
mod lost_users;
mod service;
mod site;
mod throwaway;
