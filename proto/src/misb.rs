//! Reads the time and the positions in a drone's KLV: the UAS Datalink Local Set (MISB ST 0601).

use crate::time::WallClock;

/// The universal label of the set.
const KEY: &[u8] = b"\x06\x0e\x2b\x34\x02\x0b\x01\x01\x0e\x01\x03\x01\x01\0\0\0";

/// The values of one packet. Angles are in degrees, and the altitude is in metres above mean sea level.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct UasPosition {
    /// The drone's own clock.
    pub time: Option<WallClock>,
    /// The direction of its nose, clockwise from true north.
    pub heading: Option<f64>,
    /// The latitude of the sensor.
    pub latitude: Option<f64>,
    /// The longitude of the sensor.
    pub longitude: Option<f64>,
    /// The altitude of the sensor.
    pub altitude: Option<f64>,
    /// The latitude of the centre of the frame.
    pub centre_latitude: Option<f64>,
    /// The longitude of the centre of the frame.
    pub centre_longitude: Option<f64>,
}

impl UasPosition {
    /// Reads the first such set among whole packets of KLV. The checksum is ignored, because many encoders get it wrong.
    pub fn parse(klv: &[u8]) -> Option<Self> {
        let mut rest = klv;
        // A drone may send other sets before it, such as that of security.
        while !rest.starts_with(KEY) {
            (_, rest) = split_value(rest.get(KEY.len()..)?)?;
        }
        let (mut items, _) = split_value(&rest[KEY.len()..])?;
        let mut position = Self::default();
        while !items.is_empty() {
            // All bytes of a tag but its last have the highest bit set.
            let (tag, rest) = items.split_at(items.iter().position(|byte| *byte < 0x80)? + 1);
            let (value, rest) = split_value(rest)?;
            match tag {
                [2] => position.time = value.try_into().ok().map(i64::from_be_bytes).map(WallClock::from_unix_micros),
                [5] => position.heading = unsigned(value, 360.0),
                [13] => position.latitude = signed(value, 90.0),
                [14] => position.longitude = signed(value, 180.0),
                [15] => position.altitude = unsigned(value, 19_900.0).map(|metres| metres - 900.0),
                [23] => position.centre_latitude = signed(value, 90.0),
                [24] => position.centre_longitude = signed(value, 180.0),
                _ => {}
            }
            items = rest;
        }
        Some(position)
    }
}

/// Splits off a value that follows its length in BER.
fn split_value(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (&first, rest) = bytes.split_first()?;
    if first < 0x80 {
        return rest.split_at_checked(first.into());
    }
    let (digits, rest) = rest.split_at_checked((first & 0x7f).into())?;
    let length = digits.iter().try_fold(0_usize, |length, digit| length.checked_mul(256)?.checked_add((*digit).into()));
    rest.split_at_checked(length?)
}

fn unsigned(value: &[u8], range: f64) -> Option<f64> {
    Some(f64::from(u16::from_be_bytes(value.try_into().ok()?)) * range / f64::from(u16::MAX))
}

/// The lowest number means that the value is unknown, or off the earth.
fn signed(value: &[u8], limit: f64) -> Option<f64> {
    let number = Some(i32::from_be_bytes(value.try_into().ok()?)).filter(|number| *number != i32::MIN)?;
    Some(f64::from(number) * limit / f64::from(i32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_scaled() {
        let items: &[&[u8]] = &[
            b"\x02\x08\0\0\0\0\0\0\x01\0",
            b"\x81\x0d\x01\0",
            b"\x05\x02\xff\xff",
            b"\x0d\x04\x7f\xff\xff\xff",
            b"\x0e\x04\x80\0\0\x01",
            b"\x0f\x02\0\0",
            b"\x17\x04\x80\0\0\0",
        ];
        let items = items.concat();
        let packet = [KEY, &[0x81, items.len() as u8], &items].concat();
        let expected = UasPosition {
            time: Some(WallClock::from_unix_micros(256)),
            heading: Some(360.0),
            latitude: Some(90.0),
            longitude: Some(-180.0),
            altitude: Some(-900.0),
            ..UasPosition::default()
        };
        assert_eq!(UasPosition::parse(&packet), Some(expected));
        assert_eq!(UasPosition::parse(&[&[6; 16][..], &[2, 0, 0], &packet].concat()), Some(expected));
        assert!((0..packet.len()).all(|cut| UasPosition::parse(&packet[..cut]).is_none()));
    }
}
